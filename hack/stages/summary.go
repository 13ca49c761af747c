package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

const (
	slowestTests = 20
	// excerptLines is how much of a failure's output the summary repeats from each end. The cause usually comes first,
	// and logs follow.
	excerptLines = 15
)

func writeSummary(w io.Writer, stages []stage) {
	writeSlowest(w, stages)
	for _, s := range stages {
		if s.err != nil {
			writeFailures(w, s)
		}
	}
	fmt.Fprintln(w, "\n=== Stages")
	var total time.Duration
	for _, s := range stages {
		verdict := "ok"
		if s.err != nil {
			verdict = "FAILED"
		}
		fmt.Fprintf(w, "%8s  %-6s  make %s\n", s.took.Round(time.Second), verdict, s.target)
		total += s.took
	}
	fmt.Fprintf(w, "%8s  in all\n", total.Round(time.Second))
}

func writeSlowest(w io.Writer, stages []stage) {
	type row struct {
		testResult
		target string
	}
	var rows []row
	for _, s := range stages {
		for _, test := range s.tests {
			if test.name != "" && !strings.Contains(test.name, "/") {
				rows = append(rows, row{test, s.target})
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(b.took, a.took) })
	fmt.Fprintln(w, "\n=== Slowest tests")
	for _, r := range rows[:min(len(rows), slowestTests)] {
		fmt.Fprintf(w, "%8s  %s %s (make %s)\n", r.took.Round(time.Second), r.pkg, r.name, r.target)
	}
}

// writeFailures lists the failed tests of a stage, or else all of its output, such as a linter's.
func writeFailures(w io.Writer, s stage) {
	failed := slices.DeleteFunc(slices.Clone(s.tests), func(r testResult) bool { return r.passed })
	if len(failed) == 0 {
		fmt.Fprintf(w, "\n=== Failed: make %s: %v\n%s", s.target, s.err, s.output)
	}
	for _, test := range failed {
		name := strings.TrimSpace(test.pkg + " " + test.name)
		fmt.Fprintf(w, "\n=== Failed: %s (make %s)\n%s", name, s.target, excerpt(test.output))
	}
}

func excerpt(lines []string) string {
	omitted := len(lines) - 2*excerptLines
	if omitted <= 0 {
		return strings.Join(lines, "")
	}
	gap := fmt.Sprintf("    (%d more lines are in the stage's output)\n", omitted)
	return strings.Join(lines[:excerptLines], "") + gap + strings.Join(lines[len(lines)-excerptLines:], "")
}
