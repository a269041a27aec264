package eventlog

import (
	"context"
	"errors"
	"fmt"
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
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m, goleak.IgnoreCurrent()) }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open opens a log that is closed with the test, also after a power cut.
func open(t testing.TB, fs vfs.FS) Log {
	t.Helper()
	store, err := pebblestate.Open("state", &pebble.Options{FS: fs, MemTableSize: 256 << 10})
	check(t, err)
	t.Cleanup(func() { store.Close() })
	return Log{store}
}

// dump returns all keys and values.
func dump(m engine.StateMachine) (string, error) {
	var state strings.Builder
	err := m.(Log).Read(func(v *pebblestate.View) error {
		for key, value := range v.Ascend(nil, nil) {
			fmt.Fprintf(&state, "%q=%q\n", key, value)
		}
		return nil
	})
	return state.String(), err
}

func TestStateMachine(t *testing.T) {
	storagetest.StateMachine(t, storagetest.MachineConfig{
		New: func(t testing.TB) storagetest.MachinePlace {
			fs := vfs.NewCrashableMem()
			return storagetest.MachinePlace{
				Open:  func() (engine.StateMachine, error) { return open(t, fs), nil },
				Close: func(m engine.StateMachine) error { return m.(Log).Close() },
				Crash: func() { fs = fs.CrashClone(vfs.CrashCloneCfg{}) },
			}
		},
		Command: func(i int) []byte {
			if i%5 == 4 {
				return Retain(time.Duration(i) * time.Second)
			}
			return Append(nil, fmt.Append(nil, "event ", i))
		},
		State: dump,
	})
}

// driver gives a log its entries, at times in seconds.
type driver struct {
	t *testing.T
	Log
	index engine.Index
}

func (d *driver) entry(second int64, command []byte) engine.Entry {
	d.index++
	return engine.Entry{ID: engine.LogID{Index: d.index}, Time: time.Unix(second, 0).UTC(), Data: command}
}

func (d *driver) apply(second int64, command []byte, want string) {
	d.t.Helper()
	results := make([]engine.Result, 1)
	check(d.t, d.Apply([]engine.Entry{d.entry(second, command)}, results))
	if got := string(results[0].Data); got != want {
		d.t.Errorf("%.20q returned %q, want %q", command, got, want)
	}
}

// tick checks the events that remain after a tick, and that the tick's ID is stored.
func (d *driver) tick(second int64, want string) {
	d.t.Helper()
	check(d.t, d.Tick(d.entry(second, nil)))
	events, err := d.Page(0)
	check(d.t, err)
	got := ""
	for _, e := range events {
		got += fmt.Sprintf("%d:%s@%d ", e.Number, e.Data, e.Time.Unix())
	}
	state, err := dump(d.Log)
	check(d.t, err)
	if keys := strings.Count(state, "\n"); got != want || keys != len(events)+1 {
		d.t.Errorf("second %d: %q in %d keys, want %q and the head", second, got, keys, want)
	}
	if id, err := d.Sync(); err != nil || id.Index != d.index {
		d.t.Errorf("second %d: Sync returned %v, %v, want index %d", second, id, err, d.index)
	}
}

func TestExpiry(t *testing.T) {
	d := &driver{t: t, Log: open(t, vfs.NewMem())}
	d.apply(10, Append(nil, []byte("a")), "1")
	d.apply(20, Append(nil, []byte("b")), "2")
	d.apply(20, Append(nil, nil), "3")
	d.tick(100, "1:a@10 2:b@20 3:@20 ")
	d.apply(100, Retain(100*time.Second), "ok")
	d.tick(109, "1:a@10 2:b@20 3:@20 ")
	d.tick(110, "2:b@20 3:@20 ")
	d.tick(120, "")
	d.tick(121, "")
	d.apply(130, Append(nil, []byte("d")), "4")
	d.tick(131, "4:d@130 ")

	var expired *ExpiredError
	if err := d.Follow(t.Context(), 3, nil); !errors.As(err, &expired) || *expired != (ExpiredError{Wanted: 3, First: 4}) {
		t.Errorf("Follow returned %v, want that event 3 has expired", err)
	}
}

func TestUnknownCommands(t *testing.T) {
	d := &driver{t: t, Log: open(t, vfs.NewMem())}
	for _, command := range []string{"", "x", "r", "r123456789"} {
		d.apply(1, []byte(command), "unknown command")
	}
	d.tick(2, "")
}

// TestFollow reads a backlog in pages, and then events that arrive during and after a page.
func TestFollow(t *testing.T) {
	d := &driver{t: t, Log: open(t, vfs.NewMem())}
	add := func() { d.apply(1, Append(nil, make([]byte, pageBytes/2)), fmt.Sprint(d.index+1)) }
	for range 5 {
		add()
	}
	pages, ended := make(chan string), make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		ended <- d.Follow(ctx, 2, func(events []Event) error {
			pages <- fmt.Sprint(events[0].Number, "-", events[len(events)-1].Number)
			return nil
		})
	}()
	got := <-pages
	add()
	got += " " + <-pages + " " + <-pages
	add()
	got += " " + <-pages
	if want := "2-3 4-5 6-6 7-7"; got != want {
		t.Errorf("got the pages %s, want %s", got, want)
	}
	check(t, d.Close())
	if err := <-ended; err != pebblestate.ErrClosed {
		t.Errorf("Follow returned %v, want %v", err, pebblestate.ErrClosed)
	}
}
