package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// file is a file of the working tree.
type file struct {
	name     string
	mode     fs.FileMode
	size     int64
	modified time.Time
}

// files lists the working tree by name, except the files that a .gitignore excludes. The user's own
// lists of ignored files don't count, since they might hide a source file.
func (r repository) files() (files []file, err error) {
	list, err := r.git("ls-files", "-z", "--cached", "--others", "--exclude-per-directory=.gitignore")
	if err != nil {
		return nil, err
	}
	names := strings.FieldsFunc(list, func(r rune) bool { return r == 0 })
	slices.Sort(names)
	for _, name := range names {
		info, err := os.Stat(filepath.Join(string(r), name))
		switch {
		case errors.Is(err, fs.ErrNotExist): // deleted, but still in the index
		case err != nil:
			return nil, err
		case info.Mode().IsRegular():
			files = append(files, file{name, info.Mode(), info.Size(), info.ModTime()})
		}
	}
	return files, nil
}

// stampOf returns a text that changes when a file is written, even with its earlier contents.
func stampOf(files []file) string {
	var lines []string
	for _, f := range files {
		lines = append(lines, fmt.Sprint(f.name, f.mode, f.size, f.modified.UnixNano()))
	}
	return digest(lines...)
}

// contents returns a digest of each file's name, mode and contents. Clones of a commit have the
// same digests, wherever they are.
func (r repository) contents(files []file) (digests []string, err error) {
	for _, f := range files {
		text, err := os.ReadFile(filepath.Join(string(r), f.name))
		if err != nil {
			return nil, err
		}
		digests = append(digests, digest(f.name, f.mode.String(), string(text)))
	}
	return digests, nil
}

func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d %s", len(part), part)
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}
