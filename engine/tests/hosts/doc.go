// Package hosts is not for programs: it tests hosts with several groups, mostly in virtual time,
// through the exported API of package engine alone. cost_test.go measures what a thousand groups at
// rest cost:
//
//	go test ./engine/tests/hosts -run IdleGroups -cost.groups 1000 -v
package hosts
