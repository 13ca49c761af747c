package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const modulePrefix = "github.com/mainstay-cluster/mainstay/"

// testResult is the result of a test, of a subtest, or of a package if name is "".
type testResult struct {
	pkg    string
	name   string
	took   time.Duration
	passed bool // false also if it never ended, as after a timeout
	output []string
}

// event is a line of `go test -json`.
type event struct {
	Action     string
	Package    string
	ImportPath string // replaces Package in the compiler's output
	Test       string
	Elapsed    float64
	Output     string
}

// readLogs returns the results in all files of a directory.
func readLogs(dir string) ([]testResult, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var results []testResult
	for _, file := range files {
		log, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return nil, err
		}
		results = append(results, parseLog(log)...)
	}
	return results, nil
}

// parseLog returns the results in the order in which the tests began.
func parseLog(log []byte) []testResult {
	var results []testResult
	indexes := map[[2]string]int{}
	for line := range bytes.Lines(log) {
		var e event
		if json.Unmarshal(line, &e) != nil {
			continue // a message of the go command itself
		}
		pkg := strings.TrimPrefix(cmp.Or(e.Package, e.ImportPath), modulePrefix)
		key := [2]string{pkg, e.Test}
		if _, known := indexes[key]; !known {
			indexes[key] = len(results)
			// A warning of the linker is no failure, and no other event follows it.
			results = append(results, testResult{pkg: pkg, name: e.Test, passed: e.Action == "build-output"})
		}
		results[indexes[key]].observe(e)
	}
	return results
}

func (r *testResult) observe(e event) {
	switch e.Action {
	case "output", "build-output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.output = append(r.output, e.Output)
		}
	case "pass", "skip":
		r.passed = true
		r.output = nil
	case "fail", "build-fail":
		r.passed = false
	}
	r.took = max(r.took, time.Duration(e.Elapsed*float64(time.Second)))
}
