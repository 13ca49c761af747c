package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const promises = 18

// go test is content if -run matches nothing, so a renamed test would leave the gate unnoticed.
func TestGateNamesExistingTestsForEveryPromise(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	files, _ := filepath.Glob("../e2e/*_test.go") // the pattern is valid
	var sources strings.Builder
	for _, file := range append(files, "../mistakes/mistakes.go") {
		sources.WriteString(read(file))
	}
	var covered []string
	for line := range strings.Lines(read("../e2e/gate.txt")) {
		words := strings.Fields(strings.ReplaceAll(line, ",", ""))
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		test, subtest, _ := strings.Cut(words[0], "/")
		subtest, row, _ := strings.Cut(subtest, "/") // a row of a table, which may be outside of the function
		hasRow := row == "" || strings.Contains(sources.String(), `{"`+row+`",`)
		_, body, found := strings.Cut(sources.String(), "\nfunc "+test+"(")
		body, _, _ = strings.Cut(body, "\n}\n")
		if !found || !hasRow || !strings.Contains(body, strings.ReplaceAll(subtest, "_", " ")) {
			t.Errorf("gate.txt names %s, which does not exist", words[0])
		}
		covered = append(covered, words[1:]...)
	}
	for n := 1; n <= promises; n++ {
		if !slices.Contains(covered, fmt.Sprint("P", n)) {
			t.Errorf("gate.txt has no test for P%d", n)
		}
	}
}
