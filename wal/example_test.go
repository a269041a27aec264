package wal_test

import (
	"fmt"
	"log"
	"os"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// Append two entries to the log of one group, wait until they are durable, and read them back after
// reopening the log.
func Example() {
	dir, err := os.MkdirTemp("", "wal")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	config := wal.Config{Dir: dir, ClusterID: "example", Node: 1}

	l, err := wal.Open(config)
	if err != nil {
		log.Fatal(err)
	}
	durable := make(chan uint64, 1)
	group, _, err := l.Group(1, func(seq uint64, err error) {
		if err != nil {
			log.Fatal(err) // the log has stopped, and so must the node
		}
		durable <- seq
	})
	if err != nil {
		log.Fatal(err)
	}

	// A frame is the encoding of a batch of entries: room for its header, then the entries.
	buf := make([]byte, codec.FrameHeaderSize)
	buf = codec.AppendEntry(buf, []byte("first"))
	buf = codec.AppendEntry(buf, []byte("second"))
	leader := codec.LeaderID{Term: 1, Node: 1}
	frame, err := codec.SealFrame(buf, codec.FrameMeta{Group: 1, Leader: leader, First: 1, Count: 2, Kind: codec.EntryNormal}, codec.CompressionNone)
	if err != nil {
		log.Fatal(err)
	}
	group.Submit(&codec.LogWrite{Seq: 1, Frame: frame})
	fmt.Println("write", <-durable, "is durable")
	if err := l.Close(); err != nil {
		log.Fatal(err)
	}

	if l, err = wal.Open(config); err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	group, state, err := l.Group(1, func(uint64, error) {})
	if err != nil {
		log.Fatal(err)
	}
	read := make(chan struct{})
	group.ReadFrame(state.Frames[0].First, func(f codec.Frame, err error) {
		defer close(read)
		if err != nil {
			log.Fatal(err)
		}
		entries, err := f.AppendEntries(nil)
		if err != nil {
			log.Fatal(err)
		}
		for _, e := range entries {
			fmt.Printf("%v: %s\n", e.ID, e.Data)
		}
	})
	<-read

	// Output:
	// write 1 is durable
	// T1-N1-1: first
	// T1-N1-2: second
}
