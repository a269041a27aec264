package loopback

import (
	"net"
	"strconv"
)

// Blocks of ports lie below those that systems give to outgoing connections.
const (
	blocksFrom = 20000
	blocksEnd  = 32000
	blockSize  = 100
)

// A process has a block while it listens on its first port, since other processes look for ports at
// the same time.
var (
	blocks []net.Listener
	next   int // port in the newest block
)

// Ports returns the first of n consecutive free ports of 127.0.0.1, at most 99, for programs that
// count their ports from one. It never returns the same ones twice.
func Ports(t test, n int) int {
	t.Helper()
	mu.Lock()
	defer mu.Unlock()
	first, err := ports(n)
	if err != nil {
		t.Fatal(err)
	}
	return first
}

func ports(n int) (first int, err error) {
	for {
		if next%blockSize == 0 || next%blockSize+n > blockSize {
			if err := takeBlock(); err != nil {
				return 0, err
			}
		}
		first := next
		next += n
		if allFree(first, n) {
			return first, nil
		}
	}
}

func takeBlock() error {
	for port := blocksFrom; port < blocksEnd; port += blockSize {
		if l, err := net.Listen("tcp", address("127.0.0.1", port)); err == nil {
			blocks, next = append(blocks, l), port+1
			return nil
		}
	}
	return errNoPorts
}

func allFree(first, n int) bool {
	for port := first; port < first+n; port++ {
		if !free("127.0.0.1", port) {
			return false
		}
	}
	return true
}

func free(host string, port int) bool {
	l, err := net.Listen("tcp", address(host, port))
	return err == nil && l.Close() == nil
}

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
