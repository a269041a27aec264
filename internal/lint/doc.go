// Package lint checks the rules for the code of this module. It contains only tests:
//
//	go test ./internal/lint
//
// Each failure says what to change. The rules cover the import graph, purity, goroutines, sleeps in
// tests, panics, ignored errors and system errors, and keep the tables in docs/ in step with the
// code.
//
// # Reading order
//
//   - rules_test.go lists the rules with their exceptions.
//   - checks_test.go implements them, on the syntax trees from tree_test.go and the types from
//     types_test.go. layer_test.go applies a rule to subtrees. errno_test.go has the rule for
//     system errors.
//   - self_test.go shows that each rule can fail.
//   - logkeys_test.go, logerrors_test.go and formats_test.go compare the code with the
//     documentation, and baselines_test.go compares it with the saved benchmark results.
package lint
