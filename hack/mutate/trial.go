package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// noFiles keeps property-based tests from writing failure files.
const noFiles = "-rapid.nofailfile"

// trial runs one test binary against each fault in turn.
type trial struct {
	program  string
	dir      string // where its tests expect to run
	args     []string
	reaching map[int][]reachingTest // by the number of the fault
}

// reachingTest is a test that executes the code in which a fault is planted.
type reachingTest struct {
	name string
	took time.Duration // without a fault
}

// newTrial compiles the tests of a package with the faults in dir, and runs them once without any.
func newTrial(dir string, judge goPackage, run string) (*trial, error) {
	t := &trial{
		program:  filepath.Join(dir, "test"),
		dir:      judge.Dir,
		args:     []string{"-test.failfast", "-test.short"},
		reaching: map[int][]reachingTest{},
	}
	overlay := filepath.Join(dir, overlayFile)
	build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", t.program, judge.ImportPath)
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile with faults: %w\n%s", err, out)
	}
	if usage, _ := exec.Command(t.program, "-h").CombinedOutput(); strings.Contains(string(usage), noFiles) {
		t.args = append(t.args, noFiles)
	}
	return t, t.baseline(run, filepath.Join(dir, "reached"))
}

// baseline runs each test alone and without a fault, and notes which faults' places it reaches.
func (t *trial) baseline(run, file string) error {
	names, err := t.names(run)
	if err != nil {
		return err
	}
	for _, name := range names {
		test := reachingTest{name: name}
		start := time.Now()
		if out, err := t.test([]reachingTest{test}, time.Hour, envReached+"="+file); err != nil {
			return fmt.Errorf("%s without a fault: %w\n%s", name, err, out)
		}
		test.took = time.Since(start)
		data, err := os.ReadFile(file)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(data)) {
			number, err := strconv.Atoi(strings.TrimSpace(line))
			if err == nil && !slices.Contains(t.reaching[number], test) {
				t.reaching[number] = append(t.reaching[number], test)
			}
		}
		if err := os.Remove(file); err != nil {
			return err
		}
	}
	return nil
}

// names lists the program's tests that match. Benchmarks are not run.
func (t *trial) names(run string) ([]string, error) {
	cmd := exec.Command(t.program, "-test.list", cmp.Or(run, "."))
	cmd.Dir = t.dir
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list tests: %w", err)
	}
	benchmark := func(name string) bool { return strings.HasPrefix(name, "Benchmark") }
	return slices.DeleteFunc(strings.Fields(string(out)), benchmark), nil
}

// missed returns the faults that no test catches, and how many faults it tried. If within is not 0, it starts no new
// fault after that time. Tests that run far longer than without a fault count as hung, and so as having caught it.
func (t *trial) missed(faults []fault, parallel int, within time.Duration) (missed []fault, begun int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, parallel)
	start := time.Now()
	for _, f := range faults {
		slots <- struct{}{}
		if within > 0 && time.Since(start) > within {
			break
		}
		begun++
		wg.Go(func() {
			defer func() { <-slots }()
			if tests := t.reaching[f.number]; len(tests) > 0 {
				limit := 10 * time.Second
				for _, test := range tests {
					limit += test.took // This includes a start of the program for each test.
				}
				if _, err := t.test(tests, limit, fmt.Sprint(envFault, "=", f.number)); err != nil {
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			missed = append(missed, f)
		})
	}
	wg.Wait()
	return missed, begun
}

// test runs some of the tests with one more environment variable.
func (t *trial) test(tests []reachingTest, limit time.Duration, env string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	var names []string
	for _, test := range tests {
		names = append(names, test.name)
	}
	args := append(slices.Clone(t.args), "-test.run", "^("+strings.Join(names, "|")+")$")
	cmd := exec.CommandContext(ctx, t.program, args...)
	cmd.Dir = t.dir
	cmd.Env = append(os.Environ(), env)
	return cmd.CombinedOutput()
}
