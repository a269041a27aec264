package hosts

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"strconv"

	"github.com/millrace/millrace/cluster_benchmark/child"
	"github.com/millrace/millrace/cluster_benchmark/node"
)

// LaunchCommand is the first argument of a program that is to call [Launch] with the next two.
const LaunchCommand = "launch-process"

// Launch stands in for [node.Child] of a program on the host at a position. Killing this process
// kills the node.
func Launch(position, program string, in io.Reader, out io.Writer) error {
	at, err := strconv.Atoi(position)
	if err != nil {
		return err
	}
	return child.Serve(in, out, func(config json.RawMessage) (child.Service, error) {
		files, err := certificates(config)
		if err != nil {
			return child.Service{}, err
		}
		return launch(request{Op: opNode, Host: at, Path: program, Files: files, Data: config})
	})
}

// certificates returns the files that a node's configuration names.
func certificates(config []byte) (files map[string][]byte, err error) {
	var cfg node.Config
	if err := json.Unmarshal(config, &cfg); err != nil || cfg.Certificate == "" {
		return nil, err
	}
	files = map[string][]byte{}
	for _, name := range []string{cfg.Certificate, cfg.Key, cfg.Authorities} {
		if files[name], err = os.ReadFile(name); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// launch sends the request to this host's agent, and waits until the node serves.
func launch(q request) (child.Service, error) {
	conn, err := net.Dial("unix", socketName)
	if err != nil {
		return child.Service{}, err
	}
	ctx, stop := context.WithCancel(context.Background())
	ready, ended := make(chan json.RawMessage, 1), make(chan struct{})
	// Goroutine: lasts as long as the node; ended and awaited by end.
	go func() {
		defer close(ended)
		_, err = call(ctx, conn, q, func(answer []byte) { ready <- answer })
	}()
	end := func() error {
		stop()
		<-ended
		return err
	}
	select {
	case answer := <-ready:
		return child.Service{Answer: answer, Ended: ended, Close: end}, nil
	case <-ended:
		return child.Service{}, cmp.Or(end(), errDisconnected)
	}
}
