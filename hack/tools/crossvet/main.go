// Crossvet type-checks packages and their dependencies for another system, and runs vet's analyzers on the packages.
// It works on the source alone, while `GOOS=... go vet` first compiles every dependency, which takes many minutes.
//
//	crossvet [-test] GOOS/GOARCH PACKAGE...
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

var (
	errCompile = errors.New("the code does not compile")
	errVet     = errors.New("vet found problems")
)

func main() {
	withTests := flag.Bool("test", false, "check the packages' tests, too")
	flag.Parse()
	goos, goarch, ok := strings.Cut(flag.Arg(0), "/")
	if !ok || flag.NArg() < 2 {
		fmt.Fprintln(os.Stderr, "usage: crossvet [-test] GOOS/GOARCH PACKAGE...")
		os.Exit(2)
	}
	if err := check(goos, goarch, *withTests, flag.Args()[1:]); err != nil {
		fmt.Fprintf(os.Stderr, "crossvet: %s: %v\n", flag.Arg(0), err)
		os.Exit(1)
	}
}

// check prints the problems that it finds, and returns an error if there are any.
func check(goos, goarch string, withTests bool, patterns []string) error {
	config := &packages.Config{
		Mode:  packages.LoadAllSyntax | packages.NeedModule,
		Env:   append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
		Tests: withTests,
	}
	roots, err := packages.Load(config, patterns...)
	switch {
	case err != nil:
		return err
	case len(roots) == 0:
		return errors.New("no package matches")
	case packages.PrintErrors(roots) > 0:
		return errCompile
	}
	graph, err := checker.Analyze(vet.Suite, roots, nil)
	if err != nil {
		return err
	}
	for _, action := range graph.Roots {
		if action.Err != nil || len(action.Diagnostics) > 0 {
			const noContext = -1
			return errors.Join(errVet, graph.PrintText(os.Stderr, noContext))
		}
	}
	return nil
}
