package inventory_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/inventory"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// applicationsOf returns Kustomizations by name. Each line is "name parent dependency…", with - for no parent.
func applicationsOf(lines ...string) (tree manifest.Decoded, byName map[string]*source.Application) {
	id := func(name string) source.ID { return source.ID{Kind: "Kustomization", Namespace: "default", Name: name} }
	byName = map[string]*source.Application{}
	for i, line := range lines {
		words := strings.Fields(line)
		at := source.Place{Path: "apps.yaml", Position: yamltree.Position{Line: i + 1, Column: 1}}
		app := &source.Application{ID: id(words[0]), Object: &source.Object{}}
		app.Object.Value = &yamltree.Value{}
		app.Object.Locate = func(yamltree.Position) source.Place { return at }
		byName[words[0]] = app
		app.Object.Owner = byName[words[1]]
		for _, name := range words[2:] {
			app.DependsOn = append(app.DependsOn, source.Dependency{ID: id(name), At: at})
		}
		tree.Applications = append(tree.Applications, app)
	}
	return tree, byName
}

func TestDependenciesOfApplications(t *testing.T) {
	for name, tc := range map[string]struct {
		apps          []string
		stored, found string
	}{
		"chain":           {[]string{"a -", "b - a a", "c - b"}, "b>a c>b", ""},
		"declares itself": {[]string{"a a", "b a", "c a b"}, "c>b", ""},
		"unknown":         {[]string{"a -", "b - x"}, "", "apps.yaml:2:1: … Kustomization default/x is not declared"},
		"itself":          {[]string{"a - a"}, "", "apps.yaml:1:1: … default/a depends on Kustomization default/a;"},
		"cycle": {
			[]string{"a - b", "b - a", "child a"}, "b>a",
			"apps.yaml:1:1: … default/a depends on Kustomization default/b depends on Kustomization default/a;",
		},
		"own child":       {[]string{"a - b", "b a"}, "", "apps.yaml:1:1: … form a cycle"},
		"own parent":      {[]string{"a -", "b a a"}, "", "apps.yaml:2:1: … has no effect"},
		"through nesting": {[]string{"a -", "b - a", "y b", "x a y"}, "x>y", "apps.yaml:2:1: … has no effect"},
	} {
		t.Run(name, func(t *testing.T) {
			tree, _ := applicationsOf(tc.apps...)
			inventories, found := build(tree, nil)
			var stored []string
			for _, i := range inventories {
				for _, ref := range i.Spec.DependsOn {
					stored = append(stored, i.Spec.Name+">"+strings.TrimPrefix(ref, "default/kustomization."))
				}
			}
			if got := strings.Join(stored, " "); got != tc.stored {
				t.Errorf("dependencies: %q, want %q", got, tc.stored)
			}
			mustFind(t, found, tc.found)
		})
	}
}

// mustFind checks that there is one problem with all parts of want, or none if want is "".
func mustFind(t *testing.T, found []object.Problem, want string) {
	t.Helper()
	if len(found) != min(1, len(want)) {
		t.Fatalf("found %v, want %q", found, want)
	}
	for part := range strings.SplitSeq(want, " … ") {
		if want != "" && !strings.Contains(found[0].String(), part) {
			t.Errorf("%s\nlacks %q", found[0], part)
		}
	}
}

// deployments returns Deployments with annotations, sorted by name.
func deployments(t *testing.T, annotationsByName map[string]string) (all []decode.Located) {
	files := map[string]string{}
	for name, annotations := range annotationsByName {
		const format = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s, annotations: {%s}}, spec: {
selector: {matchLabels: {a: %[1]s}}, template: {metadata: {labels: {a: %[1]s}}, spec: {containers: [%[3]s]}}}}`
		files[name+".yaml"] = fmt.Sprintf(format, name, annotations, `{name: c, image: "c:1"}`)
	}
	set, problems := loadtest.Load(t, files)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	for _, o := range set.Objects {
		declaration := *o.Declaration
		all = append(all, decode.Located{Declaration: &declaration, Path: o.Path})
	}
	return all
}

func TestBeforeMayNotContradictApplications(t *testing.T) {
	all := deployments(t, map[string]string{
		"db":  "",
		"web": `mainstay.dev/before: Deployment/db, argocd.argoproj.io/sync-wave: "1"`,
	})
	tree, apps := applicationsOf("a -", "b - a")
	all[0].Application, all[1].Application = apps["a"], apps["b"]
	_, found := build(tree, all)
	mustFind(t, found, "web.yaml:1: … Deployment/web before Deployment/db")

	all[1].Application = apps["a"]
	_, found = build(tree, all)
	mustFind(t, found, "") // Flux ignores waves

	apps["a"].Kind, apps["b"].DependsOn = object.ArgoApplicationKind, nil
	_, found = build(tree, all)
	mustFind(t, found, "web.yaml:1: … Deployment/web before Deployment/db")
}

func TestReleaseIsOrderedByHelmAnnotations(t *testing.T) {
	all := deployments(t, map[string]string{
		"a": `helm.sh/hook: "post-install,pre-upgrade", helm.sh/hook-weight: "2"`,
		"b": `argocd.argoproj.io/sync-wave: "1"`,
	})
	all[0].Release, all[1].Release = "default/r", "default/r"
	inventories, found := build(manifest.Decoded{}, all)
	mustFind(t, found, "")
	member := object.Member{Kind: "Deployment", Namespace: "default", Name: "b", Release: "default/r"}
	hook := member
	hook.Name, hook.Hook = "a", true
	hook.InstallPhase, hook.Stage = object.PostSync, object.Stage{Phase: object.PreSync, Wave: 2}
	if diff := cmp.Diff([]object.Member{hook, member}, inventories[0].Spec.Workloads); diff != "" {
		t.Errorf("workloads of %s (-want +got):\n%s", inventories[0].Name, diff)
	}
}

// build returns the Inventories of a tree, and its problems and notes together.
func build(t manifest.Decoded, all []decode.Located) ([]inventory.Declared, []object.Problem) {
	c := &manifest.Compilation{Objects: manifest.Objects{All: all}}
	inventories := inventory.Build(c, t)
	return inventories, append(c.Problems, c.Notes...)
}
