package main

import (
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestShortHelpFitsAScreen(t *testing.T) {
	t.Setenv(builderVariable, "bench.sh")
	for _, command := range []string{"", "list", "run", "latency", "max-rate", "peers", "compare", "versus", "report", "chaos", "node"} {
		code, text, _ := try(splitArgs(command + " --help")...)
		if code != exitOK || strings.Count(text, "\n") > 32 || strings.Count(text, "\n  --") > 10 ||
			!strings.Contains(text, "Examples:\n  ./bench.sh ") || strings.Contains(text, suiteName) {
			t.Errorf("%s: exit code %d:\n%s", command, code, text)
		}
		_, all, _ := try(splitArgs(command + " --help-all")...)
		all, _, _ = strings.Cut(all, "Examples:") // a command must stay on one line
		for line := range strings.SplitSeq(text+all, "\n") {
			if utf8.RuneCountInString(line) > helpColumns {
				t.Errorf("%s: too wide: %s", command, line)
			}
		}
	}
}

func TestShortHelpCanBeTyped(t *testing.T) {
	t.Parallel()
	for name, help := range shortHelps {
		c, _, _ := rootCommand(io.Discard, io.Discard).Find([]string{name})
		for flag := range strings.FieldsSeq(help.flags) {
			if c.Flags().Lookup(flag) == nil || flagSummaries[flag] == "" {
				t.Errorf("%s --%s is unknown, or has no summary", name, flag)
			}
		}
		for _, example := range help.examples {
			args := splitArgs(example[:strings.Index(example, "\t")])
			for args[0] == "--with" {
				args = args[2:]
			}
			c, rest, err := rootCommand(io.Discard, io.Discard).Find(args)
			if err != nil || c.ParseFlags(rest) != nil || c.ValidateArgs(c.Flags().Args()) != nil {
				t.Errorf("%q is refused", args)
			}
		}
	}
}
