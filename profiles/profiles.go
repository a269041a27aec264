package profiles

import (
	"embed"
	"fmt"
	"path"
	"strings"

	"github.com/millrace/millrace/internal/brief"
)

//go:embed *.yaml
var files embed.FS

// order is how profiles are listed: the one to begin with first.
var order = []string{
	"quick", "minimized", "durable", "latency", "one-in-flight", "pipelined", "batch", "sweep-clients", "sweep-payload", "open-loop",
	"read-mix", "snapshot-under-load", "slow-follower", "leader-kill", "many-groups", "overload", "one-rack", "three-zones", "three-regions",
	"cloud-disk", "service", "million",
}

// Names returns the names of all profiles, the one to begin with first.
func Names() []string { return append([]string(nil), order...) }

// Read returns a profile's YAML. The error names the profiles there are.
func Read(name string) ([]byte, error) {
	data, err := files.ReadFile(path.Base(name) + ".yaml")
	if err != nil || strings.ContainsAny(name, "/\\") {
		return nil, fmt.Errorf("unknown profile %s, known: %s", brief.Quote(name), strings.Join(order, ", "))
	}
	return data, nil
}
