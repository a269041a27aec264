package pebblestate_test

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/examples/events/pebblestate"
)

// writeState writes a program's existing data as a state.
func writeState(w io.Writer, data map[string]string) error {
	state := pebblestate.NewWriter(w)
	for _, key := range slices.Sorted(maps.Keys(data)) {
		if err := state.Add([]byte(key), []byte(data[key])); err != nil {
			return err
		}
	}
	return state.Close()
}

// A large state would go through a file or an [io.Pipe] instead of a buffer.
func ExampleWriter() {
	var state bytes.Buffer
	if err := writeState(&state, map[string]string{"pear": "green", "cherry": "red"}); err != nil {
		log.Fatal(err)
	}

	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := pebblestate.Open(dir, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	// A program passes the state to engine.ImportState, which calls Adopt.
	if err := store.Adopt(&state, engine.LogID{Index: 1000}); err != nil {
		log.Fatal(err)
	}
	err = store.Read(func(v *pebblestate.View) error {
		for key, value := range v.Ascend(nil, nil) {
			fmt.Printf("%s is %s\n", key, value)
		}
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// cherry is red
	// pear is green
}
