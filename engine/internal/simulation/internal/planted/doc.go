// Package planted builds the engine with deliberate bugs, for the tests that judge the simulator,
// the search and other tests by what they find.
//
// A file NAME.txt in a folder testdata/planted describes a bug in a line that starts with "# ".
// Each change follows as "--- file PATH", the old text, "--- becomes", and the new text. The
// changes are passed to the go command as an overlay, so no file of the module is modified.
//
// A build takes longer than finding most bugs. [Build] therefore puts all bugs that change only
// function bodies into one binary, where an environment variable switches one of them on. To
// learn only whether the bugs in some packages still compile, use the much faster [TypeChecker]:
//
//	go test ./engine/internal/simulation/internal/planted -run PlantedCompile -compile pipeline,wal
//
// The simulator must find a bug, unless a line "--- found by FOLDER TEST" follows the description.
// That line names an ordinary test, for code or a promise that the simulator doesn't exercise.
package planted
