package pipeline

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

var compressions = []codec.Compression{codec.CompressionS2, codec.CompressionZstd}

// takeLarge returns an intake, and n batches of about 20 KiB taken from it together. Every fourth
// doesn't compress.
func takeLarge(t *testing.T, seed byte, n int) (*Intake, []*Batch) {
	in, err := NewIntake(IntakeConfig{FrameBytesMax: 24 << 10})
	if err != nil {
		t.Error(err)
		return nil, nil
	}
	random := rand.NewChaCha8([32]byte{seed})
	for i := range 2 * n {
		data := bytes.Repeat(fmt.Appendf(nil, "%04d.%04d ", seed, i), 1<<10)
		if i/2%4 == 3 {
			_, _ = random.Read(data) // never fails
		}
		if err := in.SubmitAsync(context.Background(), &Proposal{Data: data}, func(Result, error) {}); err != nil {
			t.Error(err)
		}
	}
	return in, in.Take(nil)
}

// sealAsAlone seals the batches, and checks that their frames are those of [codec.SealFrame].
func sealAsAlone(t *testing.T, batches []*Batch, c codec.Compression) {
	t.Helper()
	for i, b := range batches {
		meta := codec.FrameMeta{Group: 1, First: codec.Index(100 * (i + 1)), Count: uint32(b.entries), Kind: codec.EntryNormal}
		want, _ := codec.SealFrame(bytes.Clone(b.buf), meta, c)
		got, err := b.Seal(meta.Group, meta.Leader, meta.First, c)
		if err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
			t.Errorf("%v: frame %d differs from the one that is sealed alone; error %v", c, i, err)
		}
		b.Fail(contract.ErrStopped)
	}
}

// helpNow does the work of a helper that is faster than the loop.
func helpNow(run *compressRun, c codec.Compression) {
	run.started.Store(true)
	helpers.Add(1)
	run.help(c)
}

func TestHelpersMakeTheSameFrames(t *testing.T) {
	for _, helped := range compressions {
		for _, sealed := range append(compressions, codec.CompressionNone) {
			_, batches := takeLarge(t, 1, 8)
			run := batches[0].job.run
			helpNow(run, helped)
			for i := range run.jobs {
				if done := run.jobs[i].state.Load() == jobDone; done != (i >= loopBatches) {
					t.Errorf("job %d is done: %v; want all but the loop's own", i, done)
				}
			}
			packed, own := run.jobs[2].packed, batches[2]
			sealAsAlone(t, append(batches[:2:2], batches[3:]...), sealed)
			f, err := own.Seal(1, codec.LeaderID{}, 1, sealed)
			if used := &f.Bytes()[0] == &packed[0]; err != nil || used != (helped == sealed) {
				t.Errorf("sealed with %v, the helper's %v is used: %v; error %v", sealed, helped, used, err)
			}
		}
	}
}

// A helper may be preempted in the middle of a job. Waiting for it would hang this test.
func TestNobodyWaitsForAHelperOrChangesItsBuffer(t *testing.T) {
	for name, use := range map[string]func(*Batch) []*Batch{
		"sealed": func(b *Batch) []*Batch { return []*Batch{b} },
		"split":  func(b *Batch) []*Batch { return []*Batch{b.SplitCalls(1), b} },
	} {
		_, batches := takeLarge(t, 1, 8)
		j := batches[7].job
		j.run.started.Store(true)
		j.state.Store(jobRunning)
		before := bytes.Clone(j.buf)
		sealAsAlone(t, use(batches[7]), codec.CompressionS2)
		if !bytes.Equal(j.buf, before) {
			t.Errorf("a batch was %s, and the buffer of its helper changed", name)
		}
	}
}

func TestChangedBatchIsCompressedAgain(t *testing.T) {
	in, batches := takeLarge(t, 1, 7)
	helpNow(batches[0].job.run, codec.CompressionS2)
	sealAsAlone(t, []*Batch{batches[4].SplitCalls(1), batches[4]}, codec.CompressionS2)
	batches[5].absorb(batches[0])
	sealAsAlone(t, batches[5:6], codec.CompressionS2)

	in.PutBack(batches[6:])
	again := in.Take(nil)
	again[0].add([]byte("a call that joined it in the intake"))
	sealAsAlone(t, again, codec.CompressionS2)
}

// A driver may fill in a field of its entries, such as their index, just before it seals them.
func TestFrameHasTheChangesToEncodedEntries(t *testing.T) {
	const c = codec.CompressionS2
	for name, lend := range map[string]func(*testing.T, *Intake, []*Batch) []byte{
		"before a helper came": func(_ *testing.T, _ *Intake, batches []*Batch) []byte {
			defer helpNow(batches[0].job.run, c)
			return batches[6].Encoded()
		},
		"after a helper was done": func(_ *testing.T, _ *Intake, batches []*Batch) []byte {
			helpNow(batches[0].job.run, c)
			return batches[6].Encoded()
		},
		"while a helper reads them": func(t *testing.T, _ *Intake, batches []*Batch) []byte {
			j := batches[6].job
			j.state.Store(jobRunning)
			encoded := batches[6].Encoded()
			if &encoded[0] == &j.buf[codec.FrameHeaderSize] {
				t.Error("the driver may change the buffer of a running helper")
			}
			return encoded
		},
		"before the batch was put back": func(_ *testing.T, in *Intake, batches []*Batch) []byte {
			encoded := batches[6].Encoded()
			in.PutBack(batches)
			helpNow(in.Take(nil)[0].job.run, c)
			return encoded
		},
	} {
		t.Run(name, func(t *testing.T) {
			in, batches := takeLarge(t, 1, 8)
			encoded := lend(t, in, batches)
			copy(encoded[len(encoded)-5:], "stamp")
			f, err := batches[6].Seal(1, codec.LeaderID{}, 1, c)
			if err != nil {
				t.Fatal(err)
			}
			entries, err := f.AppendEntries(nil)
			if err != nil || !bytes.HasSuffix(entries[len(entries)-1].Data, []byte("stamp")) {
				t.Errorf("the frame lacks the change; error %v", err)
			}
		})
	}
}

func TestLittleWorkGetsNoHelper(t *testing.T) {
	for n := range loopBatches + 2 {
		_, batches := takeLarge(t, 1, n)
		for _, b := range batches {
			if b.job != nil {
				t.Errorf("one of %d batches of %d bytes is offered to helpers", n, b.Bytes())
			}
		}
	}
}

func TestHelpersOfAllGroupsAreBounded(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		processors int
		others     int32 // helpers of other groups
		helped     bool
	}{{1, 0, false}, {2, 0, true}, {2, 1, false}, {64, helpersMax - 1, true}, {64, helpersMax, false}} {
		runtime.GOMAXPROCS(c.processors)
		synctest.Test(t, func(t *testing.T) {
			helpers.Add(c.others)
			_, batches := takeLarge(t, 1, 8)
			sealAsAlone(t, batches[:1], codec.CompressionS2)
			synctest.Wait()
			if helped := batches[7].job.state.Load() == jobDone; helped != c.helped {
				t.Errorf("%+v: helped is %v", c, helped)
			}
			if left := helpers.Add(-c.others); left != 0 {
				t.Errorf("%+v: %d helpers still count after their end", c, left)
			}
		})
	}
}

func TestGroupsCompressAtOnce(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	synctest.Test(t, func(t *testing.T) { // which waits for the helpers
		var groups sync.WaitGroup
		for group := range byte(4) {
			groups.Go(func() {
				for round := range byte(5) {
					_, batches := takeLarge(t, 10*group+round, 12)
					sealAsAlone(t, batches, compressions[round%2])
				}
			})
		}
		groups.Wait()
		synctest.Wait()
	})
}
