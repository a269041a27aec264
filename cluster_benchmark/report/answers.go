package report

import (
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/brief"
)

const answersShownMax = 3

// noteAnswers gives the commonest answers of a user's Apply. A state machine rejects a command by
// its answer, so only these show whether a run has measured real work.
func noteAnswers(results []result.Result, say func(text, of string)) {
	const title = "Answers of Apply"
	results = only(results, func(r result.Result) bool { return r.Answers != nil && r.Answers.Sampled > 0 })
	groups := result.Groups(results)
	if len(groups) == 0 {
		return
	}
	// One line stands for all rows, except those in which another answer has the majority.
	say(title, describeAnswers(results))
	overall := majorityAnswer(results)
	for i, label := range labelsAmong(groups, results) {
		if answer := majorityAnswer(groups[i].Rounds); answer != "" && answer != overall {
			say(title, label+describeAnswers(groups[i].Rounds))
		}
	}
}

// pooledAnswers merges the samples of results, and quotes their texts.
func pooledAnswers(results []result.Result) (commonest []own.Answer, sampled int) {
	counts := map[string]int{}
	for i := range results {
		sampled += results[i].Answers.Sampled
		for _, a := range results[i].Answers.Commonest {
			text := "empty"
			if a.Text != "" {
				text = `"` + brief.Text(brief.Line(a.Text)) + `"` // a file can hold any text
			}
			counts[text] += a.Count
		}
	}
	return own.Commonest(counts), sampled
}

// majorityAnswer returns "" if no answer has a majority.
func majorityAnswer(results []result.Result) string {
	if all, sampled := pooledAnswers(results); len(all) > 0 && 2*all[0].Count > sampled {
		return all[0].Text
	}
	return ""
}

func describeAnswers(results []result.Result) string {
	all, sampled := pooledAnswers(results)
	if len(all) > 0 && 100*all[0].Count < sampled {
		return "none reaches 1 %; one is " + all[0].Text
	}
	share := func(count int) string {
		switch {
		case 100*count < sampled:
			return "< 1 %"
		case count < sampled && 100*count > 99*sampled:
			return "> 99 %"
		}
		return wholePercent(float64(count) / float64(sampled))
	}
	var words []string
	rest := sampled
	for _, a := range all[:min(len(all), answersShownMax)] {
		words = append(words, a.Text+" "+share(a.Count))
		rest -= a.Count
	}
	if rest > 0 {
		words = append(words, "others "+share(rest))
	}
	return join(words...)
}
