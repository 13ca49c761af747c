package load

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
)

func TestMain(m *testing.M) {
	ServeChild()
	os.Exit(m.Run())
}

func TestALargeKustomizationIsBuiltApartWithTheSameResult(t *testing.T) {
	filler := "# " + strings.Repeat("x", smallBuild) + "\n"
	tree := func(patch string) Tree {
		return Files(map[string][]byte{
			"kustomization.yaml": []byte("resources: [web.yaml]\npatches:\n- patch: |-\n    " + patch + "\n"),
			"web.yaml":           []byte(filler + deployment("web")),
		}, "")
	}
	for _, name := range []string{"web", "missing"} { // the second one fails
		patch := "{apiVersion: apps/v1, kind: Deployment, metadata: {name: " + name + "}, spec: {replicas: 3}}"
		want := say(t, &Loader{}, tree(patch))
		if diff := cmp.Diff(want, say(t, &Loader{Program: child.Self}, tree(patch))); diff != "" {
			t.Errorf("-in this process +apart:\n%s", diff)
		}
		if !strings.Contains(want, name) {
			t.Errorf("it says %s", want)
		}
	}
	_, problems, err := (&Loader{Program: "/does/not/exist"}).Load(t.Context(), tree("{kind: Deployment}"))
	if !errors.Is(err, child.ErrUnavailable) || len(problems) > 0 {
		t.Errorf("without a program there are problems %v and error %v, want the error alone", problems, err)
	}
}

// Kustomize merges lists in quadratic time, so two files can keep it busy for hours.
func TestABuildIsStoppedWhenItsTimeIsOver(t *testing.T) {
	const many = 50_000
	var here, there strings.Builder
	for i := range many {
		fmt.Fprintf(&here, "        - {name: A%d}\n", i)
		fmt.Fprintf(&there, "        - {name: B%d}\n", i)
	}
	head, _, _ := strings.Cut(deployment("web"), "        image:")
	tree := Files(map[string][]byte{
		"kustomization.yaml": []byte("resources: [web.yaml]\npatches: [{path: more.yaml}]\n"),
		"web.yaml":           []byte(head + "        env:\n" + here.String()),
		"more.yaml":          []byte(head + "        env:\n" + there.String()),
	}, "")
	const limit = 5 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	start := time.Now()
	_, _, err := (&Loader{Program: child.Self}).Load(ctx, tree)
	if !errors.Is(err, ErrSlow) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v, want %v", err, ErrSlow)
	}
	if took := time.Since(start); took > 10*limit {
		t.Errorf("it went on for %s", took)
	}
}

func TestTensOfThousandsOfObjectsAreRefusedAtOnce(t *testing.T) {
	var many strings.Builder
	for i := range 20_000 {
		many.WriteString(configMap(fmt.Sprint("c", i)) + "---\n")
	}
	start := processorTime(t)
	got := problemsOf(t, map[string]string{
		"kustomization.yaml": "resources: [many.yaml]\n",
		"many.yaml":          many.String(),
	})
	if want := "kustomization.yaml:1:1: takes more than 2m0s to build"; !strings.HasPrefix(got, want) {
		t.Errorf("got %.300s, want %s", got, want)
	}
	if took := processorTime(t) - start; took > tooSlow {
		t.Errorf("it took %v", took)
	}
}
