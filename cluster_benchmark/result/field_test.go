package result

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestEverySettingIsExported: results that differ in a setting also differ in their conditions,
// benchmark names and CSV.
func TestEverySettingIsExported(t *testing.T) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Key]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Name == "NoStages" { // which does not affect the figures
			continue
		}
		if !slices.Contains(strings.Fields(scenarioFields), name) {
			t.Errorf("add %s to the end of scenarioFields", name)
		}
		has := func(column string) bool { return column == name || strings.HasSuffix(column, "="+name) }
		if !slices.ContainsFunc(slices.Concat(columns, overloadColumns, deploymentColumns, processorColumns, forwardColumns, diskColumns, hostColumns, compressionColumns, serviceColumns, callsColumns, stateColumns, workloadColumns), has) {
			t.Errorf("add %s to the columns of CSV", name)
		}
	}
}
