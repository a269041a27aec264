package setting

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/brief"
)

// ValueError says that a setting can't have a value. The caller shows it to the user.
type ValueError struct {
	// Setting is the name as in a flag, without dashes.
	Setting string
	// Value is the rejected value.
	Value string
	// Want describes the valid values.
	Want string
}

// Error returns one line with the setting, the value and what it takes.
func (e *ValueError) Error() string {
	return fmt.Sprintf("%s %s: want %s", e.Setting, brief.Quote(e.Value), e.Want)
}

// InFile returns a [FileError] for an error in the settings of a file. For a [ValueError] it has
// the line of the setting.
func InFile(file string, lines map[string]int, err error) error {
	e := &FileError{File: file, Problem: err.Error()}
	if value, ok := errors.AsType[*ValueError](err); ok {
		e.Line = lines[value.Setting]
	}
	return e
}

// FileError says what is wrong in a file, and where. All readers of files return it; the caller
// shows it to the user.
type FileError struct {
	File    string
	Line    int // 0 where the file as a whole is meant
	Problem string
}

// Error returns "file:line: problem".
func (e *FileError) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %s", brief.Line(e.File), e.Problem)
	}
	return fmt.Sprintf("%s:%d: %s", brief.Line(e.File), e.Line, e.Problem)
}

// SizeError says that a file is too large. [ReadFile] and [ReadText] return it; the caller names the file.
type SizeError struct{ max int64 }

func (e *SizeError) Error() string { return "more than " + Count(float64(e.max)) + " bytes" }
