package loopback

import (
	"net"
	"net/netip"
	"testing"
)

// TestFreeNeverRepeats: an address that was given away is not listened on yet, and must not be
// given to anybody else.
func TestFreeNeverRepeats(t *testing.T) {
	given := map[string]bool{}
	for range 300 {
		a, err := Free()
		if err != nil {
			t.Fatal(err)
		}
		if given[a] {
			t.Fatalf("%s was given twice", a)
		}
		given[a] = true
	}
}

func TestFreeAvoidsTakenPorts(t *testing.T) {
	here := netip.MustParseAddrPort(Address(t))
	next := netip.AddrPortFrom(here.Addr(), here.Port()+1).String()
	l, err := net.Listen("tcp", next)
	if err != nil {
		t.Skip(err) // another process has it, which is as good
	}
	defer l.Close()
	if got := Address(t); got == next {
		t.Errorf("%s is taken", got)
	}
}

// skipRecorder records a skip instead of ending the test.
type skipRecorder struct {
	*testing.T
	skipped bool
}

func (r *skipRecorder) Skipf(string, ...any) { r.skipped = true }

// TestRequire checks that Require skips exactly where a TCP listener fails.
func TestRequire(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "::1"} {
		r := &skipRecorder{T: t}
		Require(r, host)
		listens := free(host, 0)
		if r.skipped == listens {
			t.Errorf("%s: skipped is %v, and listening succeeds is %v", host, r.skipped, listens)
		}
	}
}
