package flux_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/engine"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

func TestMain(m *testing.M) {
	child.Serve(map[string]child.Job{job.Name: engine.Serve})
	load.ServeChild()
	os.Exit(m.Run())
}

type files = map[string]string

const (
	bootstrap = "sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}"
	shop      = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}\n---\n"
)

// manifest returns a document whose object is named namespace/name or name. rest holds its other fields.
func manifest(apiVersion, kind, name, rest string) string {
	metadata := "name: " + name
	if namespace, name, ok := strings.Cut(name, "/"); ok {
		metadata = fmt.Sprintf("namespace: %s, name: %s", namespace, name)
	}
	rest = strings.ReplaceAll(rest, "\t", " ")
	return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {%s},\n %s}\n---\n", apiVersion, kind, metadata, rest)
}

func kustomization(name, spec string) string {
	return manifest("kustomize.toolkit.fluxcd.io/v1", "Kustomization", name, "spec: {"+spec+"}")
}

func helmRelease(name, spec string) string {
	return manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", name, "spec: {"+spec+"}")
}

func fluxSource(kind, name, spec string) string {
	return manifest("source.toolkit.fluxcd.io/v1", kind, name, "spec: {"+spec+"}")
}

func configMap(name, data string) string {
	return manifest("v1", "ConfigMap", name, "data: {"+data+"}")
}

// treeOf returns a commit of the files, with "cluster" as --path.
func treeOf(t *testing.T, tree files) load.Tree {
	t.Helper()
	repo := loadtest.NewRepo(t)
	return repo.At(repo.Files(tree), "cluster")
}

// scenario is a repository and what loading it yields. Each text must occur in the problems, the notes or the objects
// of applications. One that begins with ! must not.
type scenario struct {
	files    files
	problems int
	want     []string
}

func run(t *testing.T, scenarios map[string]scenario) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) { s.check(t, &load.Loader{}) })
	}
}

func (s scenario) check(t *testing.T, l *load.Loader) {
	t.Helper()
	set, problems, err := l.Load(t.Context(), treeOf(t, s.files))
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, p := range append(problems, set.Notes...) {
		fmt.Fprintln(&got, p)
	}
	for _, o := range set.Objects {
		if o.Application != nil {
			fmt.Fprintf(&got, "%s: %s %s\n", o.Path, o.ID, o.Declared)
		}
	}
	if len(problems) != s.problems {
		t.Errorf("%d problems, want %d", len(problems), s.problems)
	}
	for _, want := range s.want {
		if text, absent := strings.CutPrefix(want, "!"); strings.Contains(got.String(), text) == absent {
			t.Errorf("want %s", want)
		}
	}
	if t.Failed() {
		t.Log("\n" + got.String())
	}
}
