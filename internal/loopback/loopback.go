package loopback

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
)

var errNoPorts = errors.New("no free ports on loopback")

// test is a [testing.TB], which programs that are no tests should not link.
type test interface {
	Helper()
	Fatal(args ...any)
	Skipf(format string, args ...any)
}

// mu guards what this process was given, since tests run in parallel.
var (
	mu   sync.Mutex
	last = blocksFrom // port of the newest address
)

// Free returns an address with a free port. Where the machine has many loopback addresses, as Linux
// normally does, only this process uses the host. Free repeats an address only after thousands of
// others. It never returns a port that the system gives to outgoing connections, since nodes dial
// from the host they listen on.
func Free() (string, error) {
	mu.Lock()
	defer mu.Unlock()
	pid := os.Getpid()
	host := fmt.Sprintf("127.%d.%d.%d", 64+pid>>16%128, pid>>8%256, pid%256)
	if !exists(host) {
		port, err := ports(1)
		return address("127.0.0.1", port), err
	}
	for range blocksEnd - blocksFrom {
		last = blocksFrom + (last+1-blocksFrom)%(blocksEnd-blocksFrom)
		if free(host, last) { // a child of an earlier process with this ID may still run
			return address(host, last), nil
		}
	}
	return "", errNoPorts
}

// Address returns a free address for a test, as [Free] does.
func Address(t test) string {
	t.Helper()
	a, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// Addresses returns n addresses.
func Addresses(t test, n int) []string {
	t.Helper()
	var all []string
	for range n {
		all = append(all, Address(t))
	}
	return all
}

// Require skips the test unless this machine has the loopback address host. Only 127.0.0.1 exists
// everywhere: macOS has no other IPv4 address, and many containers have no IPv6.
func Require(t test, host string) {
	t.Helper()
	if !exists(host) {
		t.Skipf("this machine does not have the loopback address %s", host)
	}
}

// exists reports whether host is an address of this machine. It binds a UDP socket, which takes no
// TCP port away from another test.
func exists(host string) bool {
	c, err := net.ListenPacket("udp", address(host, 0))
	return err == nil && c.Close() == nil
}
