package setting

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/brief"
)

// alsoKey is the key of a profile that adds scenarios, for loads that one sweep can't express.
const alsoKey = "also"

// alsoSettings are the settings that may differ in the added scenarios: those of the load, not of the cluster.
var alsoSettings = strings.Fields(`clients inflight batch payload rate arrivals capacity deadline attempts read-ratio read event
	duration warmup`)

// Parts returns the plan without its added scenarios and, if it has any, a second plan for these.
func (p *Plan) Parts() []Plan {
	first := *p
	first.also = nil
	if len(p.also) == 0 {
		return []Plan{first}
	}
	second := first
	for _, r := range Rules() {
		if text, ok := p.also[r.Name]; ok {
			if err := r.Set(&second, text...); err != nil {
				panic("BUG: a value that was accepted in a profile is refused: " + err.Error())
			}
		}
	}
	return []Plan{first, second}
}

// PartOf returns the first of [Plan.Parts] that has a scenario, on any target.
func (p *Plan) PartOf(s Scenario) *Plan {
	parts := p.Parts()
	s.Target = ""
	if len(parts) > 1 {
		if first, _ := parts[0].combinations(); !slices.Contains(first, s) {
			return &parts[1]
		}
	}
	return &parts[0]
}

// share makes the plan's own value of a setting apply to the added scenarios too.
func (p *Plan) share(name string) {
	if _, ok := p.also[name]; ok {
		p.also = maps.Clone(p.also) // copies of the plan keep theirs
		delete(p.also, name)
	}
}

// parseAlso returns the values under the key also by their settings, and adds their lines to lines.
func parseAlso(mapping Value, lines map[string]int) (map[string][]string, error) {
	rules := slices.DeleteFunc(Rules(), func(r Rule) bool { return !slices.Contains(alsoSettings, r.Name) })
	var known []string
	for _, r := range rules {
		known = append(known, r.Key())
	}
	also := map[string][]string{}
	return also, mapping.Each(func(key string, v Value) error {
		i := slices.Index(known, key)
		if i < 0 {
			return fmt.Errorf("key %s under %s, want one of %s", brief.Quote(key), alsoKey, strings.Join(known, ", "))
		}
		r, scratch := &rules[i], &Plan{}
		err := r.setValue(scratch, v)
		also[r.Name], lines[r.Name] = split(r.Text(scratch)), v.Line
		return err
	})
}
