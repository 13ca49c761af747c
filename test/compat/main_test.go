//go:build integration

package compat

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

var (
	binaryFlag = flag.String("binary", "", "absolute path of the binary to test, instead of building one")
	clientFlag = flag.String("client", "", "absolute path of another binary for the scenario's client commands")
	recordFlag = flag.Bool("record", false, "overwrite the recordings with what -binary does")

	binaries testhost.Binaries

	// unrecordedFacts match a heading, a space and a fact that is not part of the promise.
	unrecordedFacts = regexp.MustCompile(strings.Join([]string{
		`\.objects\.RevisionPlan`, // the leader stores none if planning is slow
		`runtime\.mainstay\.dev/`, // depends on the Docker Engine
		// A corrected result: in a clone, plan now compares Secrets, and a count of 0 is omitted.
		`^mainstay plan -o json \.counts\.notCompared`,
		// A corrected result: the timeout expired before the progress deadline, so a stalled rollout exited with 2.
		`^mainstay wait --timeout default`,
	}, "|"))
)

const (
	recordingDir = "testdata/05c2283"
	// hangTimeout only guards against hangs.
	hangTimeout  = 2 * time.Minute
	pollInterval = 250 * time.Millisecond
	// settleTime is how long a fact must last to be recorded.
	settleTime = 3 * time.Second
)

func TestMain(m *testing.M) {
	defer binaries.Remove()
	m.Run()
}

func binary(t *testing.T) string {
	t.Helper()
	if *binaryFlag != "" {
		return *binaryFlag
	}
	if *recordFlag {
		t.Fatal("-record needs -binary: recordings come from an earlier version, not from this tree")
	}
	return binaries.Build(t, "github.com/mainstay-cluster/mainstay/cmd/mainstay")
}

func clientBinary(t *testing.T) string {
	t.Helper()
	return cmp.Or(*clientFlag, binary(t))
}

// A probe runs a command or sends a request, and returns the facts that it shows. It can be repeated.
type probe struct {
	name string
	run  func() []string
}

func runProbes(probes []probe) recording {
	results := make([][]string, len(probes))
	var wg sync.WaitGroup
	for i, p := range probes {
		wg.Go(func() { results[i] = p.run() })
	}
	wg.Wait()
	observed := recording{}
	for i, p := range probes {
		observed[p.name] = results[i]
	}
	return observed
}

// verify fails the test unless the probes show all facts of the named recording. Statuses and Events lag behind a
// commit, so it repeats the probes whose facts are still missing.
func verify(t *testing.T, name string, probes ...probe) {
	t.Helper()
	if *recordFlag {
		time.Sleep(settleTime)
		first := runProbes(probes)
		time.Sleep(settleTime)
		transient := first.without(runProbes(probes))
		writeRecording(t, name, first.without(transient))
		return
	}
	missing := readRecording(t, name).without(runProbes(probes))
	timeout := hangTimeout
	if t.Failed() {
		timeout /= 4 // one break often shows at every step
	}
	for deadline := time.Now().Add(timeout); len(missing) > 0 && time.Now().Before(deadline); {
		time.Sleep(pollInterval)
		var again []probe
		for _, p := range probes {
			if len(missing[p.name]) > 0 {
				again = append(again, p)
			}
		}
		missing = missing.without(runProbes(again))
	}
	reportMissing(t, name, missing)
}

func reportMissing(t *testing.T, name string, missing recording) {
	t.Helper()
	if len(missing) > 0 {
		t.Errorf("these facts of %s no longer hold, which breaks users' scripts:\n%s", recordingPath(name), missing)
	}
}

func recordingPath(name string) string { return filepath.Join(recordingDir, name+".txt") }

func readRecording(t *testing.T, name string) recording {
	t.Helper()
	text, err := os.ReadFile(recordingPath(name))
	must(t, err)
	r := parseRecording(string(text))
	if len(r) == 0 {
		t.Fatalf("%s is empty", recordingPath(name))
	}
	return r
}

func writeRecording(t *testing.T, name string, r recording) {
	t.Helper()
	for heading, facts := range r {
		r[heading] = slices.DeleteFunc(facts, func(fact string) bool {
			return unrecordedFacts.MatchString(heading + " " + fact)
		})
	}
	must(t, os.WriteFile(recordingPath(name), []byte(r.String()), 0o644))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
