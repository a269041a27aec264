package pipeline

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
)

// TestMixedKindsShareBatches: calls are words of a letter and a number. The letter is p for a plain
// entry or s for one of a session, in upper case if the call is asynchronous, and f for a forwarded
// plain one.
func TestMixedKindsShareBatches(t *testing.T) {
	for _, c := range []struct{ name, calls, want string }{
		{"blocking calls", "p1 s2 p3 s4 p5 s6", "p1 p3 p5 | s2 s4 s6"},
		{"a full batch", "p1 s2 p3 p4 p5 s6 p7", "p1 p3 p4 | s2 s6 | p5 p7"},
		{"forwarded calls", "s1 f2 s3 f4", "s1 s3 | f2 f4"},
		{"asynchronous calls keep their order", "P1 S2 P3 S4", "P1 | S2 | P3 | S4"},
		{"a blocking call follows an asynchronous one", "s1 P2 s3", "s1 | P2 | s3"},
		{"an asynchronous call overtakes a blocking one", "P1 s2 P3", "P1 P3 | s2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			in := newTestIntake(t, IntakeConfig{FrameEntriesMax: 3})
			for word := range strings.FieldsSeq(c.calls) {
				submitWord(t, in, word)
				synctest.Wait()
			}
			var got []string
			for _, b := range in.Take(nil) {
				got = append(got, answerWords(t, b))
			}
			if got := strings.Join(got, " | "); got != c.want {
				t.Errorf("%s: batches %q, want %q", c.name, got, c.want)
			}
			synctest.Wait()
		})
	}
}

func TestCallThatFitsAFrameIsNotSplit(t *testing.T) {
	for _, cfg := range []IntakeConfig{{FrameEntriesMax: 5}, {FrameBytesMax: codec.FrameHeaderSize + 550}} {
		synctest.Test(t, func(t *testing.T) {
			in := newTestIntake(t, cfg)
			for range 3 {
				go func() {
					if _, err := in.ProposeBatch(t.Context(), [][]byte{make([]byte, 100), make([]byte, 100)}); err != nil {
						t.Error(err)
					}
				}()
			}
			synctest.Wait()
			var sizes []int
			for _, b := range in.Take(nil) {
				sizes = append(sizes, b.Entries())
				answerWords(t, b)
			}
			if !slices.Equal(sizes, []int{4, 2}) {
				t.Errorf("%+v: frames have %v entries, want 4 and 2", cfg, sizes)
			}
			synctest.Wait()
		})
	}
}

// submitWord makes a call of [TestMixedKindsShareBatches], which must be answered with its own
// word.
func submitWord(t *testing.T, in *Intake, word string) {
	p := &Proposal{Data: []byte(word), Unordered: word[0] == 'f'}
	if word[0] == 's' || word[0] == 'S' {
		p.Kind = codec.EntrySession
	}
	check := func(r Result, err error) {
		if err != nil || string(r.Data) != word {
			t.Errorf("%s is answered with %q, %v", word, r.Data, err)
		}
	}
	if word[0] == 'p' || word[0] == 's' {
		go func() { check(in.Submit(t.Context(), p)) }()
	} else if err := in.SubmitAsync(context.Background(), p, check); err != nil {
		t.Fatal(err)
	}
}

// answerWords answers each entry of a batch with its data, and returns all of that.
func answerWords(t *testing.T, b *Batch) string {
	f, err := b.Seal(1, codec.LeaderID{Term: 1, Node: 1}, 1, codec.CompressionNone)
	if err != nil {
		t.Fatal(err)
	}
	entries, err := f.AppendEntries(nil)
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	var results []Result
	for _, e := range entries {
		words = append(words, string(e.Data))
		results = append(results, Result{LogID: e.ID, Data: e.Data})
	}
	b.Answer(results)
	return strings.Join(words, " ")
}

// A goroutine whose blocking call has given up may write again, and that write must come later.
func TestAbandonedCallIsNotOvertaken(t *testing.T) {
	for _, where := range []string{"admitted", "taken and put back"} {
		synctest.Test(t, func(t *testing.T) {
			in := newTestIntake(t, IntakeConfig{})
			submit(t, in, Proposal{Data: []byte("a"), Forward: true})
			ctx, cancel := context.WithCancel(t.Context())
			outcome := joinQueue(ctx, in, "b", 1)
			var taken []*Batch
			if where != "admitted" {
				taken = in.Take(nil)
			}
			cancel()
			<-outcome
			in.PutBack(taken)
			joinQueue(t.Context(), in, "c", 1)
			submit(t, in, Proposal{Data: []byte("d"), Forward: true})
			if got := answerAll(t, in.Take(nil)); got != "abcd" {
				t.Errorf("%s: appended %q, want abcd", where, got)
			}
		})
	}
}
