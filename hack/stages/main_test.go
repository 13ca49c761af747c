package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const makefile = `
lint: vet format
vet format:
	@echo "a.go:1: $@ complains"; false
test:
	@cp failed.json $(TEST_LOGS); false
green:
	@cp passed.json $(TEST_LOGS)
`

const failedLog = `go: a message that is not JSON
{"Action":"build-output","ImportPath":"broken","Output":"b.go:2: undefined: x\n"}
{"Action":"build-fail","ImportPath":"broken"}
{"Action":"build-output","ImportPath":"noisy","Output":"a warning\n"}
{"Action":"output","Package":"p","Test":"TestWrong/case","Output":"got 1, want 2\n"}
{"Action":"fail","Package":"p","Test":"TestWrong/case","Elapsed":500}
{"Action":"run","Package":"p","Test":"TestHangs"}
{"Action":"output","Package":"p","Test":"TestFine","Output":"a log\n"}
{"Action":"pass","Package":"p","Test":"TestFine"}
`

// summaryOf runs targets of makefile, and returns the output from the summary on.
func summaryOf(t *testing.T, targets ...string) (summary string, passed bool) {
	t.Chdir(t.TempDir())
	var passedLog strings.Builder
	for i := 1; i <= 21; i++ {
		fmt.Fprintf(&passedLog, `{"Action":"pass","Package":"q","Test":"TestTakes%d","Elapsed":%[1]d}`+"\n", i)
	}
	files := map[string]string{"Makefile": makefile, "failed.json": failedLog, "passed.json": passedLog.String()}
	for name, content := range files {
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	passed = runAll(&out, targets)
	_, summary, _ = strings.Cut(out.String(), "=== Slowest tests\n")
	return summary, passed
}

func TestEveryStageRunsAndEveryFailureIsListed(t *testing.T) {
	summary, passed := summaryOf(t, "lint", "test", "green")
	if passed {
		t.Error("a green last stage hides the red ones")
	}
	for _, want := range []string{
		"a.go:1: vet complains",
		"a.go:1: format complains",
		"Failed: broken (make test)\nb.go:2: undefined: x",
		"Failed: p TestWrong/case (make test)\ngot 1, want 2",
		"Failed: p TestHangs",
		"FAILED  make lint",
		"ok      make green",
	} {
		if !strings.Contains(summary, want) {
			t.Errorf("%q is missing in:\n%s", want, summary)
		}
	}
	if strings.Contains(summary, "Failed: p TestFine") || strings.Contains(summary, "noisy") {
		t.Errorf("what has passed is listed as failed:\n%s", summary)
	}
}

func TestSummaryListsTwentySlowestTests(t *testing.T) {
	summary, passed := summaryOf(t, "green")
	beginsWithSlowest := strings.HasPrefix(summary, "     21s  q TestTakes21 (make green)\n")
	if !passed || !beginsWithSlowest || strings.Count(summary, "TestTakes") != 20 {
		t.Errorf("passed: %t, summary:\n%s", passed, summary)
	}
}
