package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/millrace/millrace/engine/admin"
)

// network knows which addresses use TLS, and which stay on this machine. An address is HOST:PORT,
// with the path before /millrace/ if there is one.
//
// Owner: shared by all requests, which are concurrent.
type network struct {
	// allTLS is set if the flags ask for TLS. No member's URL turns that off again.
	allTLS bool
	// published has the addresses of the members whose own URL begins with https://.
	published sync.Map
	// loopback holds the first result of [network.isLoopback] for each host.
	loopback sync.Map
}

// parseURL returns the scheme and the address of an HTTP or HTTPS URL, or "" for any other text.
// The address is written as in [admin.Member].
func parseURL(text string) (scheme, address string) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return "", ""
	}
	port, web := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	if !web {
		return "", ""
	}
	return u.Scheme, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)) + strings.TrimRight(u.EscapedPath(), "/")
}

// parseAt returns the scheme, which may be "", and the address in a value of --at.
func parseAt(text string) (scheme, address string, err error) {
	address = text
	if strings.Contains(text, "://") {
		scheme, address = parseURL(text)
	}
	hostPort, _, _ := strings.Cut(address, "/")
	if _, err := url.Parse("http://" + address); err != nil || checkAddress("--at", hostPort) != nil {
		return "", "", usagef("--at has %q, want HOST:PORT or https://HOST:PORT, with the path before /millrace/ if there is one", text)
	}
	return scheme, address, nil
}

// noteMember remembers whether a member has published its address as one for HTTPS.
func (n *network) noteMember(m *admin.Member) {
	if scheme, address := parseURL(m.Data); scheme == "https" && address == m.Admin {
		n.published.Store(address, true)
	}
}

func (n *network) schemeOf(address string) string {
	if _, published := n.published.Load(address); published || n.allTLS {
		return "https"
	}
	return "http"
}

// isPrivate reports whether other machines can't read a request for a URL.
func (n *network) isPrivate(ctx context.Context, u *url.URL) bool {
	return u.Scheme == "https" || n.isLoopback(ctx, u.Hostname())
}

// isLoopback reports whether a host has only loopback addresses, as a machine's own name often has.
func (n *network) isLoopback(ctx context.Context, host string) bool {
	known, found := n.loopback.Load(host)
	if !found {
		ctx, cancel := context.WithTimeout(ctx, askMax)
		defer cancel()
		all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		known, _ = n.loopback.LoadOrStore(host, err == nil && !slices.ContainsFunc(all, leavesMachine))
	}
	return known.(bool)
}

// leavesMachine reports whether a connection to an address may cross a network. One to 0.0.0.0 goes
// to loopback.
func leavesMachine(ip netip.Addr) bool { return !ip.IsLoopback() && !ip.Unmap().IsUnspecified() }

func (n *network) dial(ctx context.Context, kind, hostPort string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: askMax}
	// The dialer resolves the name again, and another result must not take the token elsewhere.
	if host, _, _ := net.SplitHostPort(hostPort); n.isLoopback(ctx, host) {
		dialer.Control = onlyLoopback
	}
	return dialer.DialContext(ctx, kind, hostPort)
}

func onlyLoopback(_, hostPort string, _ syscall.RawConn) error {
	if to, err := netip.ParseAddrPort(hostPort); err == nil && leavesMachine(to.Addr()) {
		return fmt.Errorf("its name has changed from a loopback address to %v", to.Addr())
	}
	return nil
}
