package main

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
)

// Every command, agent and child process pays for the initializers of all packages. Allocated bytes stand in for time,
// because they are the same on a busy machine.
func TestPackageInitializersAllocateLittle(t *testing.T) {
	const limit = 768 << 10
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	out, err := cmd.CombinedOutput()
	ours := regexp.MustCompile(`init (github.com/mainstay-cluster/\S+) .*, (\d+) bytes`)
	found := ours.FindAllStringSubmatch(string(out), -1)
	if err != nil || len(found) == 0 {
		t.Fatalf("%v: %s", err, out)
	}
	for _, line := range found {
		if bytes, _ := strconv.Atoi(line[2]); bytes > limit {
			t.Errorf("%s allocates %d KiB at startup: use sync.OnceValue, or avoid {N,M} in a regular expression",
				line[1], bytes>>10)
		}
	}
}
