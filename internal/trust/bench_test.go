package trust

import (
	"crypto/tls"
	"net"
	"testing"
)

// BenchmarkHandshake measures a connection with certificates on both sides and one byte in each
// direction: as used, and with session tickets, which would let later connections show no
// certificate.
func BenchmarkHandshake(b *testing.B) {
	a := must[*Authority](b)(NewAuthority("one"))
	one := must[*Credentials](b)(Open(Source{Config: configBy(b, a, 1)}, cluster, 1, quiet))
	two := must[*Credentials](b)(Open(Source{Config: configBy(b, a, 2)}, cluster, 2, quiet))
	for _, tickets := range []bool{false, true} {
		b.Run(map[bool]string{false: "tickets=off", true: "tickets=on"}[tickets], func(b *testing.B) {
			server, client := one.Server(Peer).Clone(), two.Client().Clone()
			if tickets {
				server.SessionTicketsDisabled, client.SessionTicketsDisabled = false, false
				client.ClientSessionCache = tls.NewLRUClientSessionCache(8)
			}
			listener := must[net.Listener](b)(net.Listen("tcp", "127.0.0.1:0"))
			defer listener.Close()
			go answer(listener, server)
			resumed := 0
			for b.Loop() {
				c := must[*tls.Conn](b)(tls.Dial("tcp", listener.Addr().String(), client))
				if _, err := c.Write([]byte("x")); err != nil {
					b.Fatal(err)
				}
				if _, err := c.Read(make([]byte, 1)); err != nil {
					b.Fatal(err)
				}
				if c.ConnectionState().DidResume {
					resumed++
				}
				_ = c.Close()
			}
			if want := b.N - 1; tickets && resumed < want || !tickets && resumed > 0 {
				b.Errorf("%d of %d connections showed no certificate", resumed, b.N)
			}
		})
	}
}

// answer echoes the first byte of each connection until the listener is closed.
func answer(l net.Listener, config *tls.Config) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		s := tls.Server(c, config)
		one := make([]byte, 1)
		if _, err := s.Read(one); err == nil {
			_, _ = s.Write(one)
		}
		_ = c.Close()
	}
}
