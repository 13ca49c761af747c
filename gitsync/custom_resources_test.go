package gitsync_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const widgetDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {plural: widgets, kind: Widget, shortNames: [w%[1]d]}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, properties: {size: {type: integer, default: %[1]d}}}}
`

var kubeRules = plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate, Message: kube.Message}

// applyWidgets activates Widgets with a default size, and returns what the plan says about them.
func applyWidgets(t *testing.T, s *state.Store, size int, names ...string) (changes []string) {
	t.Helper()
	files := map[string][]byte{"crd.yaml": fmt.Appendf(nil, widgetDefinition, size)}
	for _, name := range names {
		files[name+".yaml"] = fmt.Appendf(nil, "{apiVersion: example.com/v1, kind: Widget, metadata: {name: %s}}", name)
	}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	p, problems := plan.Compute(gitsync.Desired(set), kubeRules, s.View())
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	statetest.Update(t, s, func(tx *state.Txn) {
		tables.DeleteLastGood(tx, object.Scope{})
		p.SaveLastGood(tx, object.Scope{})
		plan.Apply(tx, p, plan.Commit{}, time.Unix(0, 0))
	})
	for _, c := range plan.Describe(p) {
		if c.Kind == "Widget" {
			changes = append(changes, fmt.Sprint(c.Action, " ", c.Name, c.Fields))
		}
	}
	return changes
}

func storedWidgets(r state.Reader) string {
	kind := state.CustomKinds(r)[0]
	all := []string{kind.Definition.Status.AcceptedNames.ShortNames[0]}
	for obj := range state.ListKind(r, kind, "") {
		all = append(all, obj.GetName()+string(obj.(*object.Custom).Fields))
	}
	return strings.Join(all, " ")
}

func TestCustomResourcesArePlannedAndRolledBack(t *testing.T) {
	t.Parallel()
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	cluster.Name = "home"
	s := statetest.New(t, cluster)
	const first = `w1 a{"size":1} b{"size":1}`
	for _, step := range []struct {
		size                   int
		names, changes, stored string
	}{
		{1, "a b", "[create a[] create b[]]", first},
		{1, "a b", "[]", first},
		{2, "a c", "[update a[{size 1 2 false []}] create c[] delete b[]]", `w2 a{"size":2} c{"size":2}`},
	} {
		changes := fmt.Sprint(applyWidgets(t, s, step.size, strings.Fields(step.names)...))
		if stored := storedWidgets(s.View()); changes != step.changes || stored != step.stored {
			t.Fatalf("plan %s, stored %s; want %s, %s", changes, stored, step.changes, step.stored)
		}
	}
	statetest.Update(t, s, func(tx *state.Txn) {
		if _, problems := plan.RollBack(tx, object.Scope{}, kubeRules, time.Unix(0, 0)); len(problems) > 0 {
			t.Error(problems)
		}
	})
	if got := storedWidgets(s.View()); got != first {
		t.Errorf("after a rollback: %s, want %s", got, first)
	}
}

// An earlier version did not check CEL rules, so the active commit may break one.
func TestActiveCommitViolatingCELRuleKeepsObjects(t *testing.T) {
	t.Parallel()
	const widget = "{apiVersion: example.com/v1, kind: Widget, metadata: {name: a}, size: %d}"
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	cluster.Name = "home"
	r, store := newRepo(t), statetest.New(t, cluster)
	definition := fmt.Sprintf(widgetDefinition, 1)
	r.write("crd.yaml", definition)
	r.write("a.yaml", fmt.Sprintf(widget, 7))
	old := follow(t, store, gitsync.Config{Repo: r.dir})
	first := r.put("config", "1")
	old.awaitActive(first)
	old.stop()

	const rule = "x-kubernetes-validations: [{rule: self < 5}], "
	r.write("crd.yaml", strings.Replace(definition, "default:", rule+"default:", 1))
	unchecked := r.commit("add a rule")
	statetest.Update(t, store, func(tx *state.Txn) { // as the earlier version would have recorded it
		active := &object.Revision{Spec: revision(tx, first).Spec, Status: revision(tx, first).Status}
		active.Name = gitsync.RevisionName(unchecked)
		tx.Create(active)
		cluster := object.ShallowCopy(tables.Cluster(tx)).(*object.Cluster)
		cluster.Status.Head, cluster.Status.Revision = unchecked, active.Name
		tx.SetStatus(cluster)
	})
	c := follow(t, store, gitsync.Config{Repo: r.dir})
	c.awaitRejected(r.put("config", "2"))
	view := store.View()
	got := fmt.Sprintln(status(view).Revision, value(view, "config"), storedWidgets(view))
	if want := fmt.Sprintln(gitsync.RevisionName(unchecked), "1", `w1 a{"size":7}`); got != want {
		t.Errorf("active: %swant %s", got, want)
	}
	r.write("a.yaml", fmt.Sprintf(widget, 4))
	c.awaitActive(r.commit("follow the rule"))
}
