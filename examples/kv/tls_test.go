package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/trust"
)

// TestCertificates: with certificates, a node serves clients that have one, and
// nobody else.
func TestCertificates(t *testing.T) {
	t.Parallel()
	c := build(t)
	authority, err := trust.NewAuthority("of this test")
	if err != nil {
		t.Fatal(err)
	}
	var files [2]trust.Source // of a client and of node 1
	for id := range files {
		own, err := authority.Issue("kv", engine.NodeID(id))
		if err == nil {
			files[id], err = own.Write(t.TempDir(), "party", authority)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	flags := func(f trust.Source) []string {
		return []string{"-cert", f.Certificate, "-key", f.Key, "-ca", f.Authorities}
	}
	c.start(1, append(flags(files[1]), "-init", "1="+c.peers[1])...)
	c.operate([]int{1}, "status", "--wait", "--cert", files[0].Certificate, "--key", files[0].Key, "--ca", files[0].Authorities)
	c.want("ok", "put", []int{1}, append(flags(files[0]), "color", "green")...)
	c.want("green", "get", []int{1}, append(flags(files[0]), "color")...)
	if out, err := c.kv("get", []int{1}, "color"); err == nil || !strings.Contains(out, "HTTPS") {
		t.Errorf("without a certificate, get prints %q, %v", out, err)
	}
	if err := c.end(1, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
}
