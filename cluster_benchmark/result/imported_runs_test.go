package result

import (
	"fmt"
	"strings"
	"testing"
)

func TestJoinedLogsKeepTheirOwnClocks(t *testing.T) {
	const epoch = 1_700_000_000
	// run returns the log of two seconds with 100 operations each. The first is at a time after
	// those that the header states.
	run := func(header string, stated, first int) string {
		head := strings.ReplaceAll(header, "TIME", fmt.Sprint(epoch+stated, ".000 (seconds since epoch)"))
		return head + logLine("", first, 1) + logLine("", first+1, 1)
	}
	const base, start, version = "#[BaseTime: TIME]\n", "#[StartTime: TIME]\n", versionComment + " 1.3]\n"
	for name, c := range map[string]struct {
		text           string
		perS, duration float64
	}{
		"base times":            {run(version+base, 0, 0) + run(version+base, 2, 0), 100, 4},
		"start times":           {run(start, 0, 0) + run(start, 2, 0), 100, 4},
		"both, which differ":    {run(base, 0, 0) + run(base+"#[StartTime: 1700009999.000]\n", 1, 1), 100, 4},
		"one from the epoch":    {run(start, 0, 0) + run(start, 2, epoch+2), 100, 4},
		"an hour apart":         {run(base, 0, 0) + run(base, 3600, 0), 100, 3602},
		"the later one first":   {run(base, 2, 0) + run(base, 0, 0), 100, 4},
		"two clients at a time": {run(base, 0, 0) + run(base, 0, 0), 200, 0},
		"which overlap by half": {run(base, 0, 0) + run(base, 1, 0), 400.0 / 3, 0},
	} {
		if r := firstImported(t, c.text); r.ImportedPerS != c.perS || r.Duration != c.duration {
			t.Errorf("%s: %g op/s and a series of %g s, want %g and %g", name, r.ImportedPerS, r.Duration, c.perS, c.duration)
		}
	}
	r := firstImported(t, run(base, 0, 0)+"errors: 1\nerrors: 3\n"+run(base, 10, 0)+"# fault: at 1.25 s for 1 s: kill\nerrors: 4\n")
	if len(r.Events) != 1 || r.Events[0].At != 11 || r.Errors != 7 {
		t.Errorf("%+v and %d errors, want a fault at 11 s, and the 7 errors of both runs", r.Events, r.Errors)
	}
}
