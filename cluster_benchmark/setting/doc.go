// Package setting is a part of the benchmark suite and not for programs: it checks what people tell
// the suite in flags and files: settings, profiles that bundle them, scenarios to measure.
//
//	profile (YAML) --ParseProfile--> Plan <--flags of "run"        the tags of Plan declare both, and a Rule checks them
//	                                  |
//	                                  v Scenarios
//	     every combination of the lists in a plan: each is measured on every target, in every round
//
// # Promises
//
//   - A value is checked by the same [Rule] wherever it comes from, and the error names what was
//     expected. An error in a file is a [FileError] with the line; nothing is ignored or guessed.
//   - Flags and profiles take the same numbers: 10000, 10_000 or 10k, and for bytes 65536 or 64KiB;
//     and lists with commas, in a profile also in brackets. What some read as one number and some
//     as another is refused: 64K of bytes, 10,000.
//   - A scenario can be run: combinations that no target supports were refused.
//   - No more of a file is read than its reader takes. Pipes are read.
//   - Files may be UTF-8, or UTF-16 with a byte order mark. Marks are no part of the text, also
//     within files that were joined.
//
// # Decisions
//
// Values are read as they are written: 010 is 10 here, and 8 to a YAML library.
//
// # Reading order
//
// plan.go, the settings and what a run does; scenario.go, one combination of them, and how it is
// said; constraint.go, those that are refused; rule.go, how one is read; choice.go, names; yaml.go,
// a mapping, and a profile in one; also.go, scenarios that a profile adds to its sweep; file.go;
// plain.go, text without control codes; errors.go.
package setting
