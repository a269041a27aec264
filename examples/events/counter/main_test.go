package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/storagetest"
	"github.com/millrace/millrace/examples/events/pebblestate"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/loopback"
)

// token admits operators. The nodes find it in the environment.
const token = "the token of these tests"

func TestMain(m *testing.M) {
	os.Setenv("MILLRACE_TOKEN", token)
	leaks.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// TestLength keeps the documentation's promise about the size of this service.
func TestLength(t *testing.T) {
	text, err := os.ReadFile("main.go")
	if lines := bytes.Count(text, []byte("\n")); err != nil || lines >= 150 {
		t.Errorf("main.go has %d lines, want fewer than 150; %v", lines, err)
	}
}

func TestCounters(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(testing.TB) storagetest.MachinePlace {
			options := &pebble.Options{FS: vfs.NewMem()}
			return storagetest.MachinePlace{
				Open: func() (engine.StateMachine, error) {
					store, err := pebblestate.Open("state", options)
					return counters{store}, err
				},
				Close: func(m engine.StateMachine) error { return m.(counters).Close() },
			}
		},
		Command: func(i int) []byte { return []byte{'a' + byte(i%2)} },
		State: func(m engine.StateMachine) (state string, err error) {
			err = m.(counters).Read(func(v *pebblestate.View) error {
				state = fmt.Sprint(count(v, []byte("a")), count(v, []byte("b")))
				return nil
			})
			return state, err
		},
	})
}

// call repeats a request until it succeeds. It returns the count, and the number of attempts whose
// outcome is unknown.
func call(t *testing.T, method, api string) (n, unknown int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for {
		request, _ := http.NewRequestWithContext(ctx, method, "http://"+api+"/visits", nil)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		if err == nil {
			body, _ := io.ReadAll(response.Body)
			response.Body.Close()
			n, err = strconv.Atoi(strings.TrimSpace(string(body)))
			if err == nil {
				return n, unknown
			}
			if response.StatusCode != http.StatusServiceUnavailable {
				unknown++
			}
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s %s: %v", method, api, err)
		}
	}
}

// TestService counts through three nodes that take snapshots, and restarts them all.
func TestService(t *testing.T) {
	addresses := loopback.Addresses(t, 6)
	peers, apis := addresses[:3], addresses[3:]
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	least, most := 0, 0
	for range 2 {
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, len(peers))
		for i := range peers {
			cfg := engine.Config{ClusterID: "counters", Listen: peers[i], Join: peers, JoinExpect: 3}
			cfg.Snapshot.Entries = 5
			go func() { ended <- run(ctx, cfg, dirs[i], apis[i]) }()
		}
		for i := range 12 {
			n, unknown := call(t, "POST", apis[i%3])
			least, most = least+1, most+1+unknown
			read, _ := call(t, "GET", apis[(i+1)%3])
			if n < least || read < n || read > most {
				t.Errorf("the count is %d, and then %d on another node, want %d to %d", n, read, least, most)
			}
		}
		stop()
		for range peers {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	}
}

// TestStopAnswersRequests uses an operator's request, since the others have no body to wait for.
func TestStopAnswersRequests(t *testing.T) {
	addresses := loopback.Addresses(t, 4)
	peers, apis := addresses[:2], addresses[2:]
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, len(peers))
	for i := range peers {
		cfg, dir := engine.Config{ClusterID: "counters", Listen: peers[i], Join: peers, JoinExpect: 2}, t.TempDir()
		go func() { ended <- run(ctx, cfg, dir, apis[i]) }()
	}
	call(t, "POST", apis[0])
	conn, err := net.Dial("tcp", apis[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The server sends "100 Continue" once the handler runs.
	fmt.Fprint(conn, "POST /millrace/v1/transfer HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+token+"\r\n"+
		"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
	responses := bufio.NewReader(conn)
	if response, err := http.ReadResponse(responses, nil); err != nil || response.StatusCode != http.StatusContinue {
		t.Fatal(response, err)
	}
	stop()
	for { // until the server has begun to stop
		probe, err := net.Dial("tcp", apis[0])
		if err != nil {
			break
		}
		probe.Close()
	}
	fmt.Fprint(conn, "{}")
	if _, err := http.ReadResponse(responses, nil); err != nil {
		t.Errorf("the request in progress got no response: %v", err)
	}
	for range peers {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
