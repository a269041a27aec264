package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// formats lists the constants with the versions of each format in codec/FORMATS.md, ending with the
// newest one, which is written. Each new version gets a new constant.
var formats = map[string][]string{
	"data directory":            {"wal/identity.go: formatVersion"},
	"joining node":              {"engine/internal/join/state.go: fileVersion"},
	"join request":              {"engine/internal/join/state.go: messageVersion"},
	"low-water mark of the log": {"wal/mark.go: markVersion", "wal/mark.go: markVersion2"},
	"durable hint of the log":   {"wal/durable.go: hintVersion"},
	"log record":                {"wal/record.go: recordVersion"},
	"frame":                     {"codec/frame.go: FrameVersion"},
	"membership":                {"codec/membership.go: MembershipVersion", "codec/membership.go: MembershipVersion2"},
	"beginning of a log":        {"codec/base.go: LogBaseVersion"},
	"session entry":             {"internal/session/entry.go: EntryVersion"},
	"restore entry":             {"engine/internal/snapshots/entry.go: entryVersion"},
	"snapshot":                  {"wal/snapshot/format.go: formatVersion"},
	"initial state":             {"wal/snapshot/initial.go: initialVersion"},
	"snapshot digests":          {"wal/snapshot/past.go: pastVersion"},
	"applied sessions":          {"pipeline/sessions.go: sessionsVersion", "pipeline/sessions.go: sessionsVersion2"},
	"table of sessions":         {"internal/session/encode.go: TableVersion", "internal/session/encode.go: TableVersion2"},
	"handshake":                 {"codec/handshake.go: ProtocolVersion"},
	"message":                   {"codec/message.go: MessageVersion"},
	"snapshot chunk":            {"codec/chunk.go: SnapshotChunkVersion", "codec/chunk.go: SnapshotChunkVersion2"},
	"forwarded proposal":        {"codec/forward.go: ForwardVersion", "codec/forward.go: forwardVersion2"},
	"forwarded batch":           {"codec/forwardbatch.go: ForwardBatchVersion", "codec/forwardterms.go: ForwardTermsVersion"},
	"state of `pebblestate`":    {pebbleStateMagic},
	"result":                    {"cluster_benchmark/result/result.go: Schema"},
}

// pebbleStateMagic names the one version that is not a number of its own, but the end of a string.
const pebbleStateMagic = "examples/events/pebblestate/format.go: magic"

// severalWritten lists the formats of which each version is still written, the newest one only if
// its content needs it.
var severalWritten = []string{"applied sessions", "table of sessions", "snapshot chunk", "membership", "low-water mark of the log", "forwarded proposal", "forwarded batch"}

// passing lists the versions of formats that exist only during a run of the suite, whose processes
// are all of the same build.
var passing = []string{
	"cluster_benchmark/member/machine.go: stateVersion",
	"cluster_benchmark/member/message.go: protocolVersion",
	"cluster_benchmark/measure/request.go: RequestSchema",
}

// TestTableOfFormats compares the table in codec/FORMATS.md with the versions in the code.
func TestTableOfFormats(t *testing.T) {
	versions := versionConstants(module(t))
	file, _, _ := strings.Cut(pebbleStateMagic, ":")
	if magic := regexp.MustCompile(`"pebblestate ([0-9]+)\\n"`).FindStringSubmatch(readText(t, file)); magic != nil {
		versions[pebbleStateMagic] = magic[1]
	}
	for _, name := range passing {
		if versions[name] == "" {
			t.Errorf("%s: there is no such constant; remove it from passing", name)
		}
		delete(versions, name)
	}
	row := regexp.MustCompile(`(?m)^\| (.+?) \| .+? \| ([0-9]+(?: or [0-9]+)*) \| ([0-9, ]+) \|$`)
	rows := row.FindAllStringSubmatch(readText(t, "codec/FORMATS.md"), -1)
	if len(rows) != len(formats) {
		t.Errorf("the table in codec/FORMATS.md has %d formats, want %d", len(rows), len(formats))
	}
	for _, cells := range rows {
		format, written, read := cells[1], cells[2], strings.Split(cells[3], ", ")
		var known []string
		for _, name := range formats[format] {
			known = append(known, versions[name])
			delete(versions, name)
		}
		newest := known
		if !slices.Contains(severalWritten, format) {
			newest = known[max(0, len(known)-1):]
		}
		if len(known) == 0 || written != strings.Join(newest, " or ") || !slices.Equal(read, known) {
			t.Errorf("codec/FORMATS.md: %s is written as version %s and read as %q, but the code has %q", format, written, read, known)
		}
	}
	for name, value := range versions {
		t.Errorf("%s = %s: codec/FORMATS.md has no such version; add its format there and to formats", name, value)
	}
}

// versionConstants returns the values of all constants whose name ends like a version, by "path:
// Name".
func versionConstants(h *tree) map[string]string {
	name := regexp.MustCompile(`([vV]ersion|[sS]chema)[0-9]*$`)
	versions := map[string]string{}
	h.code(func(s source, n ast.Node) {
		decl, ok := n.(*ast.GenDecl)
		if !ok || decl.Tok != token.CONST {
			return
		}
		for _, spec := range decl.Specs {
			spec := spec.(*ast.ValueSpec)
			for i, id := range spec.Names {
				if !name.MatchString(id.Name) || i >= len(spec.Values) {
					continue
				}
				if value, ok := spec.Values[i].(*ast.BasicLit); ok && value.Kind == token.INT {
					versions[s.path+": "+id.Name] = value.Value
				}
			}
		}
	})
	return versions
}
