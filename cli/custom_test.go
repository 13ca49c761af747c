package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

const (
	widgetDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget, shortNames: [wg]}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}]
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`
	widget = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: a}\nspec:\n  size: 1\n  password: hunter1\n"
)

// checkOutputs runs each command, and looks for a text in its output. Spaces and line breaks count as one space.
func checkOutputs(t *testing.T, run func(*testing.T, ...string) outcome, wants map[string]string) {
	t.Helper()
	for command, want := range wants {
		got := run(t, strings.Fields(command)...)
		if !strings.Contains(strings.Join(strings.Fields(got.out+got.err), " "), want) {
			t.Errorf("%s: want %q in:\n%s%s", command, want, got.out, got.err)
		}
	}
}

func TestCustomKindsFromCommit(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{"crd.yaml": widgetDefinition, "a.yaml": widget})
	changed := strings.NewReplacer("size: 1", "size: 2", "hunter1", "hunter2").Replace(widget)
	commitAs(t, repo, 2, "Bob", map[string]string{"a.yaml": changed})
	checkOutputs(t, runOffline, map[string]string{
		"get wg --at HEAD~1":                 "NAME SIZE a 1",
		"get widget/a --at HEAD -o name":     "widget.example.com/a",
		"blame widget/a spec.size --at HEAD": "a.yaml:5 spec.size",
		"history widget/a --at HEAD":         "Bob",
		"diff HEAD~1 HEAD":                   "spec.size a.yaml:5 1 → 2",
		"get gadgets --at HEAD":              `unknown kind "gadgets"`,
	})
	if got := runOffline(t, "diff", "HEAD~1", "HEAD"); strings.Contains(got.out, "hunter") {
		t.Errorf("diff shows a password:\n%s", got.out)
	}
}

func TestCustomKindsFromCluster(t *testing.T) {
	files := map[string][]byte{"crd.yaml": []byte(widgetDefinition), "a.yaml": []byte(widget)}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	cluster := clitest.ClusterAt(commit1, commit1)
	cluster.Status.Level = object.Level
	objects := []object.Object{cluster}
	for _, declared := range set.Objects {
		stored, _, _ := declared.Stored()
		objects = append(objects, stored)
	}
	checkOutputs(t, startCluster(t, objects...).run, map[string]string{
		"get wg":                            "NAME SIZE a 1",
		"get widgets.example.com a -o yaml": "kind: Widget",
		"get crd":                           "widgets.example.com Namespaced v1",
		"describe widget a":                 "size: 1",
		"status":                            "Custom widgets.example.com: 1 object · not readable by any running Pod",
	})
}
