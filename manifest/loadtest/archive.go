package loadtest

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"testing"
)

// Archive is a file of testdata/corpus: a comment, then files, each after a line `-- name --`. The lines of a file
// marked `-- name (quoted) --` are Go strings. The file "want" holds the expected output of Describe.
type Archive struct {
	Comment string
	Files   map[string][]byte
	Want    string
	Text    []byte // everything before want
}

// ReadArchive parses the file with this name.
func ReadArchive(t testing.TB, name string) Archive {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	a := Archive{Files: map[string][]byte{}}
	file, quoted := "", false
	for line := range bytes.Lines(data) {
		if header, ok := bytes.CutPrefix(line, []byte("-- ")); ok && bytes.HasSuffix(line, []byte(" --\n")) {
			file = string(bytes.TrimSuffix(header, []byte(" --\n")))
			file, quoted = strings.CutSuffix(file, " (quoted)")
			if file != "want" {
				a.Files[file] = []byte{}
			}
		} else if file == "" {
			a.Comment += string(line)
		} else if file == "want" {
			a.Want += string(line)
			continue
		} else {
			a.Files[file] = append(a.Files[file], unquote(t, line, quoted)...)
		}
		if file != "want" {
			a.Text = append(a.Text, line...)
		}
	}
	return a
}

func unquote(t testing.TB, line []byte, quoted bool) []byte {
	if !quoted {
		return line
	}
	s, err := strconv.Unquote(string(bytes.TrimSpace(line)))
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return []byte(s)
}
