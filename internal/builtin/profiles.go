package builtin

import (
	"embed"
	"fmt"
	"path"
	"strings"

	"github.com/millrace/millrace/internal/brief"
)

var files embed.FS

// Register sets the files of the profiles.
func Register(embedded embed.FS) { files = embedded }

// order is how profiles are listed: the one to begin with first.
var order = []string{
	"quick", "minimized", "durable", "latency", "one-in-flight", "pipelined", "batch", "sweep-clients", "sweep-payload", "open-loop",
	"read-mix", "snapshot-under-load", "slow-follower", "leader-kill", "many-groups", "overload", "one-rack", "three-zones", "three-regions",
	"cloud-disk", "service", "million", "libraries", "independent-writes", "settings",
}

// Profiles returns the names of all profiles, the one to begin with first.
func Profiles() []string { return append([]string(nil), order...) }

// Profile returns a profile's YAML. The error names the profiles there are.
func Profile(name string) ([]byte, error) {
	data, err := files.ReadFile(path.Base(name) + ".yaml")
	if err != nil || strings.ContainsAny(name, "/\\") {
		return nil, fmt.Errorf("unknown profile %s, known: %s", brief.Quote(name), strings.Join(order, ", "))
	}
	return data, nil
}
