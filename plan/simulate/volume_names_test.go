package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
)

// project is a Compose project whose claim db stands for a Docker volume.
type project struct{ name, volume, node, claim string }

// projectInput is like input for a project. One without a name is not declared.
func (r *repository) projectInput(message string, p project) (simulate.Cluster, []plan.Desired, simulate.Commit) {
	var apps []string
	if p.name != "" {
		apps = append(apps, strings.TrimSpace("claim "+p.name+"/db "+p.claim))
	}
	cluster, _, commit := r.input(message, nil)
	annotations := fmt.Sprintf(`%s: '{"db": {"name": %q}}'`, dockeropts.DockerVolumesAnnotation, p.volume)
	if p.node != "" {
		annotations += ", " + dockeropts.ProjectNodeAnnotation + ": " + p.node
	}
	asProject := strings.NewReplacer(
		"kind: Namespace, metadata: {", "kind: Namespace, metadata: {annotations: {"+annotations+"}, ",
		"Claim, metadata: {", "Claim, metadata: {labels: {"+dockeropts.ComposeVolumeLabel+": db}, ")
	manifests := appManifests(apps)
	for i := range manifests {
		manifests[i] = asProject.Replace(manifests[i])
	}
	return cluster, desired(r.t, manifests...), commit
}

func (r *repository) commitProject(message string, p project) {
	r.t.Helper()
	cluster, wanted, commit := r.projectInput(message, p)
	if err := simulate.CommitAndConverge(r.t.Context(), r.store, cluster, wanted, commit); err != nil {
		r.t.Fatal(err)
	}
}

func TestP13NamedVolumeFollowsItsName(t *testing.T) {
	shop, store, none := project{name: "shop", volume: "a"}, project{name: "store", volume: "a"}, project{}
	for name, tc := range map[string]struct {
		steps   []project
		message string
		isKept  bool
	}{
		"rename":           {steps: []project{store}, isKept: true},
		"with a line":      {steps: []project{store}, message: "Rename-Volume: shop/db store/db", isKept: true},
		"revert":           {steps: []project{store, shop}, isKept: true},
		"removed, renamed": {steps: []project{none, store, none, shop}, isKept: true},
		"another name":     {steps: []project{{name: "store", volume: "b"}}},
		"deleted":          {steps: []project{store}, message: "Delete-Volume: shop/db"},
		"another node":     {steps: []project{none, {name: "store", volume: "a", node: "n3"}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t)
			r.commitProject("", shop)
			data := r.volume("shop/db")
			for _, p := range tc.steps {
				r.commitProject(tc.message, p)
			}
			last := tc.steps[len(tc.steps)-1].name
			if isKept := r.volume(last+"/db") == data; isKept != tc.isKept {
				t.Errorf("project %s has the old volume: %t", last, isKept)
			}
		})
	}
}

func TestP13NamedVolumeThatCannotFollowRejectsTheCommit(t *testing.T) {
	r := newRepository(t)
	r.commitProject("", project{name: "shop", volume: "a"})
	cluster, wanted, commit := r.projectInput("", project{name: "store", volume: "a", claim: "storageClassName: other"})
	report, err := simulate.Run(t.Context(), r.store.View(), cluster, wanted, commit)
	if got := fmt.Sprint(report.Problems); err != nil || !strings.Contains(got, "Delete-Volume: shop/db") {
		t.Errorf("problems = %s, %v", got, err)
	}
}
