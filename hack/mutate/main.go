// Command mutate plants faults in packages, one at a time, and lists those that no test notices.
//
//	go run ./hack/mutate ./plan                                     judged by the package's own tests
//	go run ./hack/mutate -by ./controllers/... ./controllers/...    judged by the tests of all these packages together
//	go run ./hack/mutate -sample 100 -files '^next' ./node          only 100 faults in some of the files
//
// All faults of a run are compiled into the test programs, in which an environment variable turns one of them on. So a
// fault costs no compilation, and only the tests that reach its place are run. The files on disk are never changed.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// envFault names the variable with the number of the active fault; 0 means none.
	envFault = "MUTATE_FAULT"
	// envReached names the variable with the path of a file that collects the numbers of the faults that tests reach.
	envReached = "MUTATE_REACHED"
	// seed makes a sample the same each time.
	seed = 1
)

// options are the flags.
type options struct {
	by       string
	run      string
	files    string
	sample   int
	within   time.Duration
	parallel int
}

func main() {
	var o options
	flag.StringVar(&o.by, "by", "", "judge by the tests of these packages, separated by spaces, not by each one's own")
	flag.StringVar(&o.run, "run", "", "judge only by tests whose names match")
	flag.StringVar(&o.files, "files", "", "plant faults only in files whose names match")
	flag.IntVar(&o.sample, "sample", 0, "plant only so many of the faults, chosen by a fixed seed")
	flag.DurationVar(&o.within, "within", 0, "stop planting after this time, so that the sample is smaller")
	flag.IntVar(&o.parallel, "p", 1, "how many faults are judged at once")
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := o.mutate(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func (o options) mutate(patterns []string) error {
	packages, err := list(patterns)
	if err != nil {
		return err
	}
	if o.by != "" {
		judges, err := list(strings.Fields(o.by))
		if err != nil {
			return err
		}
		return o.judge(strings.Join(patterns, " "), packages, judges)
	}
	for _, p := range packages {
		own := []goPackage{p}
		if err := o.judge(p.ImportPath, own, own); err != nil {
			return err
		}
	}
	return nil
}

// goPackage is what `go list -json` says of a package.
type goPackage struct {
	Dir, Name, ImportPath string
	GoFiles               []string
	TestGoFiles           []string
	XTestGoFiles          []string
}

func list(patterns []string) ([]goPackage, error) {
	args := append([]string{"list", "-json=Dir,Name,ImportPath,GoFiles,TestGoFiles,XTestGoFiles"}, patterns...)
	out, err := exec.Command("go", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []goPackage
	for decoder := json.NewDecoder(strings.NewReader(string(out))); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// judge plants faults in packages, runs the judges' tests against each fault, and prints the faults that no test
// caught.
func (o options) judge(name string, packages, judges []goPackage) error {
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	files, err := regexp.Compile(o.files)
	if err != nil {
		return err
	}
	faults, err := plantAll(dir, packages, files)
	if err != nil {
		return err
	}
	rand.New(rand.NewSource(seed)).Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	if o.sample > 0 && o.sample < len(faults) {
		faults = faults[:o.sample]
	}
	missed := faults
	reached := map[int]bool{}
	for _, judge := range judges {
		if len(judge.TestGoFiles)+len(judge.XTestGoFiles) == 0 {
			continue
		}
		t, err := newTrial(dir, judge, o.run)
		if err != nil {
			return fmt.Errorf("tests of %s: %w", judge.ImportPath, err)
		}
		for number := range t.reaching {
			reached[number] = true
		}
		begun := 0
		missed, begun = t.missed(missed, o.parallel, o.within)
		if o.within > 0 {
			faults = faults[:begun]
			o.within = 0 // The other judges get the same sample.
		}
	}
	if err := report(missed, reached); err != nil {
		return err
	}
	caught := len(faults) - len(missed)
	fmt.Printf("%s: %d of %d faults caught, %d %%\n", name, caught, len(faults), 100*caught/max(1, len(faults)))
	return nil
}

// report prints the missed faults in source order.
func report(missed []fault, reached map[int]bool) error {
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	slices.SortFunc(missed, func(a, b fault) int { return a.number - b.number })
	for _, f := range missed {
		note := ""
		if !reached[f.number] {
			note = " (no test comes here)"
		}
		fmt.Printf("%s: %s%s\n", strings.TrimPrefix(f.place, here+"/"), f.what, note)
	}
	return nil
}
