package report

import (
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestAnswersOfApplyAreNoted(t *testing.T) {
	type counts = map[string]int
	of := func(clients int, c counts) result.Result {
		r := busyRound(clients, 0, 0, 0)
		r.Answers = &own.Answers{Sampled: 1000, Commonest: own.Commonest(c)}
		return r
	}
	ok := of(1, counts{"ok": 1000})
	for want, results := range map[string][]result.Result{
		"":                             {busyRound(1, 0, 0, 0)},
		`"ok" 100 %`:                   {ok, of(2, counts{"ok": 1000})},
		`empty > 99 %, "\x1b\n" < 1 %`: {of(1, counts{"": 999, "\x1b\n": 1})},
		`"a" 40 %, "b" 30 %, "c" 10 %, others 20 %`:             {of(1, counts{"a": 400, "b": 300, "c": 100, "d": 50})},
		`none reaches 1 %; one is "17"`:                         {of(1, counts{"17": 1, "18": 1})},
		"\"ok\" 67 %, \"full\" 33 %\n2 clients: \"full\" 100 %": {ok, ok, of(2, counts{"full": 1000})},
	} {
		if got := sayingsOf(noteAnswers, results...); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
