package site

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
)

func TestUsageOfOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 50_000
		s := New(t, Spec{RoundTrip: time.Millisecond, SyncTime: time.Millisecond})
		write := Submit(s.Start(3)[0], engine.Proposal{Data: make([]byte, size)})
		before := s.Usage()
		s.must(write(t.Context()))
		if u := s.Usage().Since(before); u.Syncs != 3 || u.DiskBytes/size != 3 || u.Sends < 3 || u.SentBytes/size != 2 {
			t.Errorf("got %+v, want three synced copies, two sent ones and an answer", u)
		}
	})
}
