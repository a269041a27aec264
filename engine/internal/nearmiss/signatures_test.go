package nearmiss

import (
	"slices"
	"testing"
)

func TestSignaturesCoverAllFeatures(t *testing.T) {
	ofMachines := []feature{optionalSnapshots, optionalDisk, optionalAdopt, optionalBackground,
		optionalSize, optionalCheck, optionalTicks, optionalVersions}
	for _, f := range slices.Concat(ofMachines, logPart.features, groupLogPart.features, transportPart.features) {
		got := signatures(f.is)
		for m := range f.is.Methods() {
			if m.Name != "Apply" && got[m.Name] != m.Type { // Apply is not optional
				t.Errorf("%v.%s has the signature %v, want %v; add its name to signatures", f.is, m.Name, got[m.Name], m.Type)
			}
		}
	}
}
