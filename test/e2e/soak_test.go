//go:build integration

package e2e

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var soakTime = flag.Duration("soak", 0, "how long TestSoak repeats its round; it takes at least one")

const soakSettings = `
  rollbackOnFailure: true
  backups: {repository: %s, schedule: "@every 2m", keep: {last: 3}}
`

const soakTask = `
  report: {image: "orders:1", command: "true", profiles: [tasks], x-mainstay: {schedule: "* * * * *"}}
volumes:`

// soakColumns are in the order of the report. Each may grow for some time, and must then level off.
var soakColumns = []struct {
	name     string
	growsFor time.Duration
}{
	{"memory/MiB", time.Hour}, // Events are kept for an hour
	{"descriptors", 0}, {"processes", 0}, {"containers", 0}, {"firewall lines", 0}, {"interfaces", 0},
	// These fill up to limits that take long to reach, such as the build cache's share of the disk.
	{"data/MiB", week}, {"engine/MiB", week}, {"images", week}, {"cache records", week},
}

const week = 7 * 24 * time.Hour

// TestSoak repeats a team's work on a real engine: releases, a bad commit, a preview, backups and a scheduled task.
// After each round, it reports what Mainstay holds on the host. `make soak` gives it a time.
func TestSoak(t *testing.T) {
	t.Parallel()
	target, key := t.TempDir(), filepath.Join(t.TempDir(), "mainstay.key")
	keyed := newCluster(t, map[string]string{"preview.env": "A=b\n", "mainstay.yaml": aCluster})
	keyed.env = []string{"MAINSTAY_KEY_FILE=" + key}
	keyed.inRepository(t, "", "key", "create", "--file", key)
	c := startPreviews(t, keyed)
	project := c.git(t, "show", "HEAD:blog/compose.yaml")
	c.converge(t, c.commit(t, "backups and a task", map[string]string{
		"mainstay.yaml":     c.git(t, "show", "HEAD:mainstay.yaml") + fmt.Sprintf(soakSettings, target),
		"blog/compose.yaml": strings.Replace(project, "\nvolumes:", soakTask, 1),
	}))

	var rounds []map[string]int
	for start := time.Now(); len(rounds) == 0 || time.Since(start) < *soakTime; {
		c.soakRound(t, 10*(len(rounds)+1))
		sizes := c.measureHost(t)
		rounds = append(rounds, sizes)
		line := fmt.Sprintf("round %d, after %s:", len(rounds), time.Since(start).Round(time.Second))
		for _, column := range soakColumns {
			line += fmt.Sprintf(" %s=%d", column.name, sizes[column.name])
		}
		t.Log(line)
	}
	checkSoakLevelsOff(t, rounds)
}

// soakRound uses the numbers from first on for its releases and its pull request.
func (c *previewCluster) soakRound(t *testing.T, first int) {
	release := func(n int) {
		files := map[string]string{"blog/release": strconv.Itoa(n), "blog/Dockerfile": c.dockerfile}
		c.converge(t, c.commit(t, "release", files))
		awaitReleaseAt(t, c.router, blogURL, n)
	}
	release(first)
	c.open(t, first, first+1)
	c.gitea.Close(first)
	c.callWebhook(t)
	bad := c.commit(t, "a build that fails", map[string]string{"blog/Dockerfile": c.dockerfile + "RUN exit 1\n"})
	if out, err := c.try("wait", "--commit", bad); exitCodeOf(err) != 1 {
		t.Fatalf("the bad commit has not failed: %v\n%s", err, out)
	}
	release(first + 2)
	release(first + 3)
	eventually(t, "the preview is gone", func() error {
		if out := c.mainstay(t, "get", "pods,pv", "-A"); strings.Contains(out, "-pr-") {
			return fmt.Errorf("this is left:\n%s", out)
		}
		return nil
	})
}

// measureHost returns the values of soakColumns.
func (c *previewCluster) measureHost(t *testing.T) map[string]int {
	countLines := func(text string) int { return strings.Count(text, "\n") }
	listed := func(args ...string) int {
		out, err := c.docker(t, args...)
		check(t, err)
		return len(strings.Fields(out))
	}
	mebibytes := func(dir string) int {
		out, _ := c.host.Command(t.Context(), "du", "-smx", dir).Output() // a file may vanish meanwhile
		size, _, _ := strings.Cut(string(out), "\t")
		n, err := strconv.Atoi(size)
		check(t, err)
		return n
	}
	var usage struct{ BuildCache []struct{} }
	c.host.API(t, "GET", "/system/df?type=build-cache", nil, &usage)
	sizes := map[string]int{
		"data/MiB":       mebibytes(c.data),
		"engine/MiB":     mebibytes(filepath.Join(c.host.Dir, "data")),
		"containers":     listed("ps", "-aq"),
		"images":         listed("images", "-aq"),
		"cache records":  len(usage.BuildCache),
		"firewall lines": countLines(c.host.Run(t, "nft", "list", "ruleset")),
		"interfaces":     countLines(c.host.Run(t, "ip", "-oneline", "link")),
	}
	maps.Copy(sizes, measureProcesses(t, c.data))
	return sizes
}

// measureProcesses adds up the processes whose command line names a data directory, such as the router.
func measureProcesses(t *testing.T, dataDir string) map[string]int {
	sizes, pages := map[string]int{}, 0
	processes, err := filepath.Glob("/proc/[0-9]*")
	check(t, err)
	for _, dir := range processes {
		command, _ := os.ReadFile(dir + "/cmdline") // any process may have exited
		memory, _ := os.ReadFile(dir + "/statm")
		descriptors, _ := os.ReadDir(dir + "/fd")
		var size, resident, fromFiles int
		_, err := fmt.Sscan(string(memory), &size, &resident, &fromFiles)
		if err == nil && strings.Contains(string(command), dataDir) {
			sizes["processes"]++
			sizes["descriptors"] += len(descriptors)
			pages += resident - fromFiles
		}
	}
	sizes["memory/MiB"] = pages * os.Getpagesize() >> 20
	return sizes
}

// checkSoakLevelsOff compares the medians of the second and the last third of the rounds. The first is the warm-up.
func checkSoakLevelsOff(t *testing.T, rounds []map[string]int) {
	const tolerance, minRounds = 1.15, 15
	if len(rounds) < minRounds {
		return
	}
	median := func(rounds []map[string]int, name string) int {
		var values []int
		for _, sizes := range rounds {
			values = append(values, sizes[name])
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	third := len(rounds) / 3
	for _, column := range soakColumns {
		early, late := median(rounds[third:2*third], column.name), median(rounds[2*third:], column.name)
		isWarm := *soakTime/3 >= column.growsFor
		if isWarm && float64(late) > tolerance*float64(early)+1 {
			t.Errorf("%s has grown from %d to %d", column.name, early, late)
		}
	}
}
