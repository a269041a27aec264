package report

import (
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestLimitAndAnswersStandBelowTheTable(t *testing.T) {
	r := sample("millrace", 256, 1000)
	r.Workload, r.Counted = "orders", r.Duration
	old := Source{Name: "old", Results: []result.Result{r}}
	r.Busy = &result.Busy{Apply: 0.93, Log: 0.41, Processors: 0.68}
	r.NodeLoads = []result.NodeLoad{{Node: 1, Answers: true, Apply: 0.93}}
	r.Answers = &own.Answers{Sampled: 10, Commonest: []own.Answer{{Text: "<bad>", Count: 10}}}
	s := Source{Name: "new", Results: []result.Result{r}}
	inOrder(t, printedText(s.Results), "1.50 s\nLimit: Apply (busy: Apply 93 %", "\nAnswers of Apply: \"<bad>\" 100 %\n")
	inOrder(t, comparisonText(t, old, s), "\nrounds ", " 1\nLimit: B: Apply", "\nAnswers of Apply: B: ", "No verdict")
	inOrder(t, written(t, s), `id="summary"`, "&lt;bad&gt;", `id="limits"`, `>Apply</td><td class="n">93 %<`, `id="sweep"`)
}
