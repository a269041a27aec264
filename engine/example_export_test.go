package engine_test

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"path/filepath"
)

// A node without a quorum can still save what it has.
func ExampleRaft_ExportStale() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, filepath.Join(dir, "node"))
	defer node.Close()
	result, err := node.Propose(ctx, []byte("one"))
	if err != nil {
		log.Fatal(err)
	}
	at, err := node.ExportStale(ctx, filepath.Join(dir, "export"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("includes what this node has applied:", at.Index >= result.LogID.Index)
	// Output: includes what this node has applied: true
}

// An export may go over a connection. "tar x" makes a directory of it.
func ExampleRaft_WriteExport() {
	ctx := context.Background()
	dir, remove := tempDir()
	defer remove()
	node, _ := openLines(ctx, dir)
	defer node.Close()
	if _, err := node.Propose(ctx, []byte("one")); err != nil {
		log.Fatal(err)
	}
	var sent bytes.Buffer
	_, err := node.WriteExport(ctx, &sent)
	if err != nil {
		log.Fatal(err)
	}
	files := tar.NewReader(&sent)
	for {
		file, err := files.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			log.Fatal(err)
		}
		fmt.Println(file.Name)
	}
	// Output:
	// state.snapshot
	// MANIFEST.json
}
