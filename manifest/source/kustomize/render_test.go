package kustomize_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

func TestKustomizationBuildsSameInChildProcess(t *testing.T) {
	filler := "# " + strings.Repeat("x", kustomize.SmallBuild) + "\n"
	tree := func(patch string) load.Tree {
		return load.Files(map[string][]byte{
			"kustomization.yaml": []byte("resources: [web.yaml]\npatches:\n- patch: |-\n    " + patch + "\n"),
			"web.yaml":           []byte(filler + loadtest.Deployment("web")),
		}, "")
	}
	for _, name := range []string{"web", "missing"} { // the second one fails
		patch := "{apiVersion: apps/v1, kind: Deployment, metadata: {name: " + name + "}, spec: {replicas: 3}}"
		want := loadtest.Describe(t, &load.Loader{}, tree(patch))
		if diff := cmp.Diff(want, loadtest.Describe(t, &load.Loader{Program: child.Self}, tree(patch))); diff != "" {
			t.Errorf("-in this process +in a child process:\n%s", diff)
		}
		if !strings.Contains(want, name) {
			t.Errorf("it says %s", want)
		}
	}
	_, problems, err := (&load.Loader{Program: "/does/not/exist"}).Load(t.Context(), tree("{kind: Deployment}"))
	if !errors.Is(err, child.ErrUnavailable) || len(problems) > 0 {
		t.Errorf("without a program there are problems %v and error %v, want the error alone", problems, err)
	}
}

// Kustomize merges lists in quadratic time, so two files can keep it busy for hours.
func TestBuildStopsAtDeadline(t *testing.T) {
	const many = 50_000
	var here, there strings.Builder
	for i := range many {
		fmt.Fprintf(&here, "        - {name: A%d}\n", i)
		fmt.Fprintf(&there, "        - {name: B%d}\n", i)
	}
	head, _, _ := strings.Cut(loadtest.Deployment("web"), "        image:")
	tree := load.Files(map[string][]byte{
		"kustomization.yaml": []byte("resources: [web.yaml]\npatches: [{path: more.yaml}]\n"),
		"web.yaml":           []byte(head + "        env:\n" + here.String()),
		"more.yaml":          []byte(head + "        env:\n" + there.String()),
	}, "")
	limit := tier.Size(500*time.Millisecond, 5*time.Second) // in the full run, it is sure to expire during the build
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	start := time.Now()
	_, _, err := (&load.Loader{Program: child.Self}).Load(ctx, tree)
	if !errors.Is(err, load.ErrSlow) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v, want %v", err, load.ErrSlow)
	}
	if took := time.Since(start); took > library.MaxTime {
		t.Errorf("the build ran for %s, until its CPU limit", took)
	}
}

func TestKustomizationHasSameProblemsInParts(t *testing.T) {
	var many strings.Builder
	for i := range 210 { // just enough to be built in parts
		many.WriteString(loadtest.ConfigMap(fmt.Sprint("c", i)) + "---\n")
	}
	for last, want := range map[string]string{
		loadtest.ConfigMap("c7"):                     "is declared twice",
		loadtest.Deployment("web") + "  colour: red": "base/many.yaml:1063:3",
	} {
		problems := func(field string) string {
			return loadtest.ProblemsOf(t, map[string]string{
				"app/kustomization.yaml":  "resources: [../base]\n" + field,
				"base/kustomization.yaml": "resources: [many.yaml]\n",
				"base/many.yaml":          many.String() + last,
			})
		}
		if got, whole := problems(""), problems(inOnePart); got != whole || !strings.Contains(got, want) {
			t.Errorf("in parts: %s\nwhole: %s\nwant: %s", got, whole, want)
		}
	}
}

func TestBuildOfTooManyObjectsIsRejectedEarly(t *testing.T) {
	var many strings.Builder
	for i := range 20_000 {
		many.WriteString(loadtest.ConfigMap(fmt.Sprint("c", i)) + "---\n")
	}
	start := loadtest.CPUTime(t)
	got := loadtest.ProblemsOf(t, map[string]string{
		"kustomization.yaml": "resources: [many.yaml]\n" + inOnePart,
		"many.yaml":          many.String(),
	})
	if want := "kustomization.yaml:1:1: takes more than 2m0s to build"; !strings.HasPrefix(got, want) {
		t.Errorf("got %.300s, want %s", got, want)
	}
	if took := loadtest.CPUTime(t) - start; took > loadtest.MaxCPUTime {
		t.Errorf("it took %v", took)
	}
}
