package workload

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"unicode/utf16"
)

func joined(text []byte) string { return string(bytes.Join(slices.Collect(Lines(text)), []byte("|"))) }

func TestLinesAreCleanHoweverTheFileWasSaved(t *testing.T) {
	for _, text := range []string{
		" buy é \nsell 😀", "\ufeff buy é \r\n\r\n \t\r\nsell 😀\r\n", " buy é \r\rsell 😀\r",
		"\ufeff\n buy é \r\r\n\ufeffsell 😀\n\u00a0\n",
	} {
		files := [][]byte{[]byte(text)}
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			marked := []rune("\ufeff" + text)
			for _, units := range []any{utf16.Encode(marked), marked} {
				file, err := binary.Append(nil, order, units)
				if err != nil {
					t.Fatal(err)
				}
				files = append(files, file)
			}
		}
		for _, file := range files {
			if got := joined(file); got != " buy é |sell 😀" {
				t.Errorf("%q has the lines %q", file, got)
			}
		}
	}
}

func TestLinesKeepOtherBytes(t *testing.T) {
	for text, want := range map[string]string{
		"a\x00\nb\x00\n": "a\x00|b\x00", "\x01\x00\x02\x00": "\x01\x00\x02\x00", "caf\xe9\na\rb\n": "caf\xe9|a\rb", "": "",
		"\ufeffcaf\xe9": "caf\xe9",
	} {
		if got := joined([]byte(text)); got != want {
			t.Errorf("%q has the lines %q, want %q", text, got, want)
		}
	}
}
