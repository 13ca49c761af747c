// Stages runs make targets one after the other, also after one has failed. It ends with a summary: the time of each
// stage, the slowest tests, and every failure. It exits with 1 if a stage has failed.
//
//	stages [-note TEXT] TARGET...
//
// The note is the last line of the summary.
// Each target gets the variable TEST_LOGS, a directory for the output of `go test -json`.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// stage is the result of one target.
type stage struct {
	target string
	took   time.Duration
	err    error
	output string
	tests  []testResult
}

func main() {
	note := flag.String("note", "", "a warning about the whole run")
	flag.Parse()
	if flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: stages [-note TEXT] TARGET...")
		os.Exit(2)
	}
	passed := runAll(os.Stdout, flag.Args())
	if *note != "" {
		fmt.Println("\nNote:", *note)
	}
	if !passed {
		os.Exit(1)
	}
}

// runAll reports whether all stages have passed.
func runAll(w io.Writer, targets []string) bool {
	var stages []stage
	passed := true
	for i, target := range targets {
		fmt.Fprintf(w, "\n=== Stage %d of %d: make %s\n", i+1, len(targets), target)
		s := run(w, target)
		stages = append(stages, s)
		passed = passed && s.err == nil
	}
	writeSummary(w, stages)
	return passed
}

func run(w io.Writer, target string) stage {
	logs, err := os.MkdirTemp("", "mainstay-test-logs-")
	if err != nil {
		return stage{target: target, err: err}
	}
	defer os.RemoveAll(logs)
	var output bytes.Buffer
	cmd := exec.Command("make", "--keep-going", "--no-print-directory", target, "TEST_LOGS="+logs)
	cmd.Stdout = io.MultiWriter(w, &output)
	cmd.Stderr = cmd.Stdout
	start := time.Now()
	s := stage{target: target, err: cmd.Run()}
	s.took = time.Since(start)
	s.output = output.String()
	s.tests, err = readLogs(logs)
	if s.err == nil {
		s.err = err
	}
	return s
}
