package setting

import (
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Host is a machine of the setting hosts.
type Host struct {
	// Name is a destination of ssh.
	Name string
	// Address is where its node listens; "" for the address at which ssh reaches it.
	Address string
	// Port is the node's port for peers. It also uses the next one, and a node that joins two more.
	Port int
}

const (
	hostPortDefault = 7001
	hostPortMax     = 65535 - 3
)

var (
	// destination excludes options and the characters of a shell, since a ProxyCommand puts the
	// name into one.
	destination = regexp.MustCompile(`^[\pL\pN_:][\pL\pN_:.@%+/-]*$`)
	hostName    = regexp.MustCompile(`^[A-Za-z0-9_.-]*[A-Za-z][A-Za-z0-9_.-]*$`)
)

// ParseHost parses NAME, NAME=ADDRESS, NAME=ADDRESS:PORT or NAME=:PORT.
func ParseHost(text string) (h Host, ok bool) {
	name, address, hasAddress := strings.Cut(text, "=")
	h = Host{Name: name, Address: address, Port: hostPortDefault}
	if !destination.MatchString(name) || strings.Contains(name, "@-") || (hasAddress && address == "") {
		return h, false
	}
	if host, port, err := net.SplitHostPort(address); err == nil {
		h.Address = host
		if h.Port, err = strconv.Atoi(port); err != nil || h.Port < 1 || h.Port > hostPortMax {
			return h, false
		}
	}
	if ip, err := netip.ParseAddr(strings.Trim(h.Address, "[]")); err == nil {
		h.Address = ip.String()
		return h, !ip.Unmap().IsUnspecified() // which would mean every address
	}
	return h, h.Address == "" || hostName.MatchString(h.Address)
}

// IsLoopback reports whether only the host itself can reach its address.
func (h Host) IsLoopback() bool {
	ip, _ := netip.ParseAddr(h.Address)
	return ip.IsLoopback() || h.Address == "localhost"
}

// textChecks has the checks of the settings whose text has a form.
var textChecks = map[string]func(string) bool{
	"connect": IsAddress,
	"hosts": func(text string) bool {
		_, ok := ParseHost(text)
		return ok
	},
	"data-dir": func(text string) bool { return !strings.ContainsFunc(text, unicode.IsControl) },
}
