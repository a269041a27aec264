package writes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// each has one error of every exported kind by its name, with its documented outcome.
var each = map[string]struct {
	err  error
	fate engine.Fate
}{
	"ErrBusy":               {engine.ErrBusy, engine.FateNotDone},
	"BusyError":             {&engine.BusyError{}, engine.FateNotDone},
	"OverloadError":         {&engine.OverloadError{}, engine.FateNotDone},
	"ErrStopped":            {engine.ErrStopped, engine.FateNotDone},
	"ErrTooLarge":           {engine.ErrTooLarge, engine.FateNotDone},
	"ErrInitialized":        {engine.ErrInitialized, engine.FateNotDone},
	"ErrMembership":         {engine.ErrMembership, engine.FateNotDone},
	"IntersectionError":     {&engine.IntersectionError{}, engine.FateNotDone},
	"WitnessQuorumError":    {&engine.WitnessQuorumError{}, engine.FateNotDone},
	"ErrNotMember":          {engine.ErrNotMember, engine.FateNotDone},
	"ErrChangeInProgress":   {engine.ErrChangeInProgress, engine.FateNotDone},
	"ErrTransferInProgress": {engine.ErrTransferInProgress, engine.FateNotDone},
	"ErrLeaderLeaves":       {engine.ErrLeaderLeaves, engine.FateNotDone},
	"ErrTransferTarget":     {engine.ErrTransferTarget, engine.FateNotDone},
	"ErrMayNotCampaign":     {engine.ErrMayNotCampaign, engine.FateNotDone},
	"ErrNoLeaderToForget":   {engine.ErrNoLeaderToForget, engine.FateNotDone},
	"ErrWitnessLog":         {engine.ErrWitnessLog, engine.FateNotDone},
	"ChangedError":          {&engine.ChangedError{}, engine.FateNotDone},
	"BehindError":           {&engine.BehindError{}, engine.FateNotDone},
	"ErrPurged":             {engine.ErrPurged, engine.FateNotDone},
	"PurgedError":           {&engine.PurgedError{}, engine.FateNotDone},
	"ErrNotSnapshotter":     {engine.ErrNotSnapshotter, engine.FateNotDone},
	"ErrNotAdopter":         {engine.ErrNotAdopter, engine.FateNotDone},
	"ErrRestoreGivenUp":     {engine.ErrRestoreGivenUp, engine.FateNotDone},
	"ErrRestoreMismatch":    {engine.ErrRestoreMismatch, engine.FateNotDone},
	"ErrNothingApplied":     {engine.ErrNothingApplied, engine.FateNotDone},
	"ErrNothingToPurge":     {engine.ErrNothingToPurge, engine.FateNotDone},
	"QuorumError":           {&engine.QuorumError{Cause: context.Canceled}, engine.FateNotDone},
	"LagError":              {&engine.LagError{Cause: context.Canceled}, engine.FateNotDone},
	"ErrNoState":            {engine.ErrNoState, engine.FateNotDone},
	"ErrLeaseReadsOff":      {engine.ErrLeaseReadsOff, engine.FateNotDone},
	"ErrLeaseReads":         {engine.ErrLeaseReads, engine.FateNotDone},
	"DiskStallError":        {&engine.DiskStallError{}, engine.FateUnknown},
	"ApplyStallError":       {&engine.ApplyStallError{}, engine.FateUnknown},
	"ErrHeaderOnly":         {engine.ErrHeaderOnly, engine.FateNotDone},
	"StagedError":           {&engine.StagedError{Cause: engine.ErrStopped}, engine.FateNotDone},
	"SerialReusedError":     {&engine.SerialReusedError{}, engine.FateUnknown},
	"TransferError":         {&engine.TransferError{Cause: context.Canceled}, engine.FateUnknown},
	"LevelError":            {&engine.LevelError{}, engine.FateNotDone},
	"WitnessError":          {&engine.WitnessError{}, engine.FateNotDone},
	"ContextError":          {&engine.ContextError{Err: context.Canceled, Cause: &engine.AppliedError{}}, engine.FateNotDone},
	"UnknownError":          {&engine.UnknownError{Cause: context.Canceled}, engine.FateUnknown},
	"StateMachineError":     {&engine.StateMachineError{}, engine.FateNotDone},
	"RuleVersionError":      {&engine.RuleVersionError{}, engine.FateNotDone},
	"DivergedError":         {&engine.DivergedError{}, engine.FateNotDone},
	"LeadershipError":       {&engine.LeadershipError{}, engine.FateNotDone},
	"SessionExpiredError":   {&engine.SessionExpiredError{}, engine.FateUnknown},
	"AppliedError":          {&engine.AppliedError{}, engine.FateDone},
	"SessionAnsweredError":  {&engine.SessionAnsweredError{}, engine.FateUnknown},
	"ErrInFlight":           {engine.ErrInFlight, engine.FateNotDone},
	"OpenCommandError":      {&engine.OpenCommandError{Cause: &engine.NotLeaderError{}}, engine.FateUnknown},
	"ForwardError":          {&engine.ForwardError{}, engine.FateNotDone},
	"NotLeaderError":        {&engine.NotLeaderError{}, engine.FateNotDone},
	"ConfigError":           {&engine.ConfigError{}, engine.FateNotDone},
	"ArgumentError":         {&engine.ArgumentError{}, engine.FateNotDone},
	"IncarnationError":      {&engine.IncarnationError{}, engine.FateNotDone},
	"RemovedError":          {&engine.RemovedError{}, engine.FateNotDone},
	"OtherClusterError":     {&engine.OtherClusterError{}, engine.FateNotDone},
}

// TestClassOf: a program that goes by the class never repeats a call that may have taken effect,
// and a wrapped error keeps its class.
func TestClassOf(t *testing.T) {
	t.Parallel()
	for name, e := range each {
		class := engine.ClassOf(e.err)
		if got := engine.ClassOf(fmt.Errorf("a caller adds words: %w", e.err)); got != class {
			t.Errorf("%s: %v, wrapped %v", name, class, got)
		}
		if (class == engine.ClassDone) != (e.fate == engine.FateDone) || (class == engine.ClassUnknown) != (e.fate == engine.FateUnknown) {
			t.Errorf("%s: class %v for what is %v", name, class, e.fate)
		}
	}
	for _, c := range []struct {
		err  error
		want engine.Class
	}{
		{nil, engine.ClassDone},
		{errors.New("of somebody else"), engine.ClassUnknown},
		{&engine.UnknownError{Cause: &engine.NotLeaderError{}}, engine.ClassUnknown},
		{cause.Errorf("%w: %w", &engine.NotLeaderError{}, context.DeadlineExceeded), engine.ClassLeader},
		{fmt.Errorf("node 1 %w: %w", engine.ErrStopped, &engine.StateMachineError{}), engine.ClassStopped},
		{fmt.Errorf("waiting for a leader: %w", context.DeadlineExceeded), engine.ClassUnknown},
	} {
		if got := engine.ClassOf(c.err); got != c.want {
			t.Errorf("%v: %v, want %v", c.err, got, c.want)
		}
	}
	if got := engine.ClassDone.String() + engine.ClassStopped.String() + engine.Class(9).String(); got != "donestoppedClass(9)" {
		t.Error(got)
	}
}

func TestFateOf(t *testing.T) {
	t.Parallel()
	for name, e := range each {
		if got := engine.FateOf(e.err); got != e.fate {
			t.Errorf("%s: %v, want %v", name, got, e.fate)
		}
		if got := engine.FateOf(fmt.Errorf("a caller adds words: %w", e.err)); got != e.fate {
			t.Errorf("%s, wrapped: %v, want %v", name, got, e.fate)
		}
	}
	for _, c := range []struct {
		err  error
		want engine.Fate
	}{
		{nil, engine.FateDone},
		{context.Canceled, engine.FateUnknown},
		{context.DeadlineExceeded, engine.FateUnknown},
		{errors.New("of somebody else"), engine.FateUnknown},
		{&fs.PathError{Op: "sync", Path: "/x", Err: syscall.EIO}, engine.FateUnknown},
		{&fs.PathError{Op: "mkdir", Path: "/x", Err: fs.ErrExist}, engine.FateUnknown},
		{fmt.Errorf("node 1: %w", errors.Join(engine.ErrWitnessLog, syscall.EIO)), engine.FateUnknown},
		// What an error wraps does not decide.
		{&engine.UnknownError{LogID: codec.LogID{Index: 7}, Cause: &engine.NotLeaderError{}}, engine.FateUnknown},
		{&engine.UnknownError{Cause: &engine.ForwardError{Node: 2, Text: "busy"}}, engine.FateUnknown},
		{cause.Errorf("%w: %w", &engine.BehindError{}, context.DeadlineExceeded), engine.FateNotDone},
		{cause.Errorf("node 1 %w: %w", engine.ErrStopped, &engine.UnknownError{Cause: syscall.EIO}), engine.FateNotDone},
		{cause.Errorf("%w after byte 0: %w", engine.ErrRestoreGivenUp, &engine.OpenCommandError{Cause: syscall.EIO}), engine.FateNotDone},
		{&engine.StagedError{Cause: &engine.AppliedError{}}, engine.FateNotDone},
		// In a program's own list, no error is the cause of another.
		{fmt.Errorf("%w: %w", engine.ErrStopped, &engine.UnknownError{Cause: syscall.EIO}), engine.FateUnknown},
	} {
		if got := engine.FateOf(c.err); got != c.want {
			t.Errorf("%v: %v, want %v", c.err, got, c.want)
		}
	}
	if got := engine.Fate(9).String() + engine.FateDone.String() + engine.FateNotDone.String() + engine.FateUnknown.String(); got != "Fate(9)donenot doneunknown" {
		t.Error(got)
	}
}

// foreignErrors are errors of other packages that calls return unchanged.
var foreignErrors = map[string]error{
	"context.Canceled": context.Canceled, "context.DeadlineExceeded": context.DeadlineExceeded,
	"fs.ErrExist": fs.ErrExist, "fs.ErrNotExist": fs.ErrNotExist, "fs.ErrPermission": fs.ErrPermission,
	"codec.ErrCorrupt": codec.ErrCorrupt, "codec.ErrVersion": codec.ErrVersion,
	"consensus.ErrLogState": consensus.ErrLogState, "consensus.ErrCommittedConflict": consensus.ErrCommittedConflict,
	"consensus.ErrTermsExhausted": consensus.ErrTermsExhausted,
	"netio.ErrClosed":             netio.ErrClosed, "netio.ErrConfig": netio.ErrConfig, "netio.ErrInsecure": netio.ErrInsecure,
	"netio.ErrStarted":   netio.ErrStarted,
	"snapshot.ErrClosed": snapshot.ErrClosed, "snapshot.ErrForeign": snapshot.ErrForeign, "vfs.ErrLocked": vfs.ErrLocked,
	"wal.ErrIdentity": wal.ErrIdentity, "wal.ErrNoLog": wal.ErrNoLog, "wal.ErrPoisoned": wal.ErrPoisoned,
}

// innerErrors are errors of internal packages that no call returns, with the reason.
var innerErrors = map[string]string{
	"codec.ErrOtherCluster":         "told to the peer, whose callers get an OtherClusterError",
	"pipeline.ErrBufferReset":       "the snapshot is taken again, with another writer",
	"codec.ErrShort":                "of decoders, which readers of files and packets tell as damage",
	"session.ErrTaken":              "OpenSession takes another id",
	"session.WindowError":           "a Session gives out no serial so far ahead, and is resumed with none",
	"consensus.ErrConfig":           "Open refuses what it would, with a ConfigError",
	"consensus.ErrNotLeader":        "told as a NotLeaderError",
	"consensus.ErrTermNotCommitted": "waited for",
	"consensus.ErrSnapshot":         "in the log's lines: a snapshot that came is not installed",
	"consensus.ErrNoLeader":         "waited for",
	"consensus.ErrReadLost":         "asked again",
	"consensus.ErrTooManyReads":     "asked again",
	"shipment.ErrAbandoned":         "in SnapshotSendEnded",
	"shipment.ErrRefused":           "in SnapshotSendEnded",
	"shipment.ErrDamaged":           "in SnapshotSendEnded",
	"shipment.ErrSuperseded":        "in SnapshotSendEnded",
	"shipment.ErrSilent":            "in SnapshotSendEnded",
	"wal.ErrClosed":                 "the node has ended before its log has: ErrStopped",
	"wal.ErrNotHeld":                "told as a PurgedError, or read again",
	"wal.ErrStale":                  "read again",
	"wal.ErrGroupOpen":              "a node opens its group once",
	"vfs.ErrBeforeSync":             "the log frees space and writes again, or stops with ErrPoisoned",
	"snapshot.ErrNotHeld":           "another one is taken",
	"snapshot.ErrUnreadable":        "another one is taken",
	"snapshot.ErrOffset":            "between sender and receiver",
	"snapshot.ErrIncomplete":        "between sender and receiver",
	"snapshot.ErrStateless":         "of a writer that this package gives no state",
	"netio.ErrRefused":              "in the log's lines: the dial is repeated",
	"netio.ErrUntrusted":            "in PeerRefused, and in the log's lines",
}

// TestErrorsAreInTheTable: every exported error of package engine, and every returned error of
// another package, is listed once in the godoc of its class, with the outcome that FateOf returns,
// and has a case above.
func TestErrorsAreInTheTable(t *testing.T) {
	t.Parallel()
	table := errorTable(t)
	names, aliases := declaredErrors(t, "../..")
	if len(names) < 40 {
		t.Fatalf("only %d exported errors found: %v", len(names), names)
	}
	want := map[string]error{}
	for _, name := range names {
		if _, ok := each[name]; !ok {
			t.Errorf("%s has no case in this test", name)
		}
		want[name] = each[name].err
	}
	maps.Copy(want, foreignErrors)
	for name, err := range want {
		told := [2]string{engine.ClassOf(err).String(), engine.FateOf(err).String()}
		switch rows := table[name]; {
		case len(rows) != 1:
			t.Errorf("the godoc of the classes lists %s %d times, want once", name, len(rows))
		case told != rows[0]:
			t.Errorf("%s: ClassOf and FateOf say %q, the godoc %q", name, told, rows[0])
		}
	}
	for name := range each {
		if !slices.Contains(names, name) {
			t.Errorf("%s has a case in this test and is not an exported error", name)
		}
	}
	for name := range table {
		if _, ok := want[name]; !ok {
			t.Errorf("the godoc of the classes lists %s, which is no error of package engine, nor among foreignErrors", name)
		}
	}
	below := map[string]bool{}
	for _, folder := range []string{
		"codec", "pipeline", "internal/session", "engine/consensus", "engine/internal/shipment", "wal", "wal/snapshot", "wal/vfs", "netio",
	} {
		inner, theirs := declaredErrors(t, path.Join("../../..", folder))
		maps.Copy(aliases, theirs)
		for _, name := range inner {
			below[path.Base(folder)+"."+name] = true
		}
	}
	for name := range below {
		if foreignErrors[name] == nil && innerErrors[name] == "" && !aliases[name] {
			t.Errorf("%s: name it in package engine, in foreignErrors, or in innerErrors with what callers see instead", name)
		}
	}
	for name := range innerErrors {
		if !below[name] || foreignErrors[name] != nil || aliases[name] {
			t.Errorf("%s: is no error of a package below, or no inner one; remove it from innerErrors", name)
		}
	}
}

var errorName = regexp.MustCompile(`\b(?:[a-z]+\.)?(?:Err[A-Z]\w*|[A-Z]\w*Error|Canceled|DeadlineExceeded)\b`)

// errorTable returns the class and outcome of each error, as often as the godoc lists it.
func errorTable(t *testing.T) map[string][][2]string {
	table := map[string][][2]string{}
	for _, e := range testbed.DocumentedErrors(t) {
		if errorName.MatchString(e.Name) { // an errno is "not done" only when a call has wrapped it
			table[e.Name] = append(table[e.Name], [2]string{e.Class, e.Outcome})
		}
	}
	return table
}

// declaredErrors returns the exported errors that a package declares, recognized by their names,
// and the aliases among them.
func declaredErrors(t *testing.T, folder string) (names []string, aliases map[string]bool) {
	t.Helper()
	aliases = map[string]bool{}
	add := func(id *ast.Ident, value ast.Expr) {
		if !id.IsExported() || errorName.FindString(id.Name) != id.Name {
			return
		}
		names = append(names, id.Name)
		if of, ok := value.(*ast.SelectorExpr); ok {
			aliases[types.ExprString(of)] = true
		}
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".go") || strings.HasSuffix(e.Name(), "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(folder, e.Name()), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			switch d := d.(type) {
			case *ast.GenDecl:
				for _, s := range d.Specs {
					switch s := s.(type) {
					case *ast.TypeSpec:
						add(s.Name, s.Type)
					case *ast.ValueSpec:
						for i, id := range s.Names {
							if len(s.Values) > i && d.Tok == token.VAR {
								add(id, s.Values[i])
							}
						}
					}
				}
			case *ast.FuncDecl: // an exported type whose name does not tell that it is an error
				if name := errorType(d); ast.IsExported(name) && errorName.FindString(name) != name {
					t.Errorf("%s/%s: %s is an error, want a name that ends with Error", folder, e.Name(), name)
				}
			}
		}
	}
	return names, aliases
}

// errorType returns the receiver's type if a function is the method Error, and "" otherwise.
func errorType(d *ast.FuncDecl) string {
	if d.Recv == nil || d.Name.Name != "Error" || len(d.Type.Params.List) > 0 {
		return ""
	}
	return strings.TrimPrefix(types.ExprString(d.Recv.List[0].Type), "*")
}

// elsewhereProven names, by file below engine, the tests for errors that don't occur in
// fate_cluster_test.go, fate_alone_test.go and fate_fatal_test.go.
var elsewhereProven = map[string]string{
	"WitnessQuorumError":          "tests/membership/witness_test.go TestWitnessIsAddedAndRemoved",
	"IncarnationError":            "tests/membership/comeback_test.go TestNodeWithAnEmptyDiskIsRefused",
	"LevelError":                  "tests/membership/level_test.go TestNodeBelowTheLevelIsNotAdded",
	"SerialReusedError":           "tests/snapshots/reused_test.go TestReusedSerialIsRefused",
	"RemovedError":                "tests/membership/removal_test.go TestRemovedNodeIsTold",
	"OtherClusterError":           "tests/membership/founding_test.go TestNodeOfAClusterOfItsOwnIsNotAdded",
	"ContextError":                "tests/writes/session_fate_test.go TestCauseOfAContextSettlesNothing",
	"OverloadError":               "tests/writes/overload_test.go TestOverloadIsRefusedAndTheRestAnswered",
	"RuleVersionError":            "tests/snapshots/rules_test.go TestVersionFollowsTheData",
	"DivergedError":               "tests/snapshots/compare_test.go TestNodeWithAnotherStateMachineWithholds",
	"DiskStallError":              "tests/observability/event_test.go TestEventsOfADisk",
	"ApplyStallError":             "tests/membership/leadership_test.go TestLeaderWhoseStateMachineHangs",
	"ForwardError":                "tests/writes/forward_test.go TestLeaderAnswersForwardedProposals",
	"ErrRestoreMismatch":          "snapshot_test.go TestRestoreEntriesThatDoNotFit",
	"fs.ErrPermission":            "tests/membership/ownership_test.go TestForeignDirectory",
	"codec.ErrVersion":            "tests/crash/directory_test.go TestDirectoryOfSomebodyElse",
	"wal.ErrNoLog":                "tests/membership/repair_test.go TestSnapshotsOfALostLog",
	"wal.ErrPoisoned":             "tests/crash/fulldisk_test.go TestDiskFullOfANode",
	"consensus.ErrTermsExhausted": "consensus/election_test.go TestTermsRunOut",
}

// TestFatesAreProven: for each listed error, a test produces it on a real node and checks the
// outcome.
func TestFatesAreProven(t *testing.T) {
	t.Parallel()
	var here []byte
	for _, name := range []string{"fate_cluster_test.go", "fate_alone_test.go", "fate_fatal_test.go"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		here = append(here, text...)
	}
	for name := range errorTable(t) {
		where := elsewhereProven[name]
		switch named := bytes.Contains(here, []byte(strconv.Quote(name))); {
		case named && where != "":
			t.Errorf("%s is brought about here; remove it from elsewhereProven", name)
		case !named && where == "":
			t.Errorf("%s: no test brings it about; add one to the files above, or to elsewhereProven", name)
		}
	}
	for name, where := range elsewhereProven {
		file, test, _ := strings.Cut(where, " ")
		text, err := os.ReadFile(path.Join("../..", file))
		bare := name[strings.LastIndex(name, ".")+1:]
		if err != nil || !bytes.Contains(text, []byte("func "+test+"(")) || !bytes.Contains(text, []byte(bare)) {
			t.Errorf("%s: %s has no %s that names it (%v)", name, file, test, err)
		}
	}
}
