package plan_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// allDeclared returns everything that is declared: each Source and the object that it is about.
func allDeclared(t *testing.T, r state.Reader) map[string]string {
	t.Helper()
	all := map[string]string{}
	for source := range state.List[*object.Source](r, "") {
		kind, key, _ := plan.DeclaredObject(source)
		live, ok := state.GetKind(r, kind, key)
		if !ok {
			t.Errorf("%s %s is declared and missing", kind.Kind, key)
			continue
		}
		path, line := source.ChangedAt()
		all[state.KeyOf(source).String()] = fmt.Sprintf(
			"%+v from %s:%d is %s", source.Spec, path, line, normalizedJSON(t, live),
		)
	}
	return all
}

// normalizedJSON returns an object without its status and what the store adds.
func normalizedJSON(t *testing.T, o object.Object) string {
	t.Helper()
	o = o.DeepCopyObject().(object.Object)
	o.SetUID("")
	o.SetResourceVersion("")
	o.SetGeneration(0)
	fields := map[string]any{}
	encoded, err := json.Marshal(o)
	if err == nil {
		err = json.Unmarshal(encoded, &fields)
	}
	if err != nil {
		t.Fatal(err)
	}
	delete(fields, "status")
	delete(fields["metadata"].(map[string]any), "creationTimestamp")
	encoded, _ = json.Marshal(fields)
	return string(encoded)
}

func TestRollbackRestoresAllDeclarations(t *testing.T) {
	const settings = "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: home}, " +
		"spec: {evictAfter: 1m}}"
	files := func(more ...[2]string) tree { return append(tree{{"ns.yaml", namespaceShop}}, more...) }
	config, web := [2]string{"c.yaml", configShop}, [2]string{"web.yaml", webShop}
	changed := [2]string{"c.yaml", strings.Replace(configShop, "'1'", "'2'", 1)}
	added := [2]string{"d.yaml", strings.Replace(configShop, "name: c", "name: d", 1)}
	final := [2]string{"c.yaml", strings.Replace(configShop, "'1'}", "'2'}, immutable: true", 1)}
	for name, later := range map[string][]tree{
		"a change":            {files(changed, web)},
		"a deletion":          {files(web)},
		"a deleted namespace": {{{"other.yaml", strings.Replace(namespaceShop, "shop", "other", 1)}}},
		"an addition":         {files(config, web, added)},
		"a move":              {files([2]string{"moved.yaml", configShop}, web)},
		"settings":            {files(config, web, [2]string{"mainstay.yaml", settings})},
		"several in a row":    {files(changed, web), files(web), files([2]string{"moved.yaml", configShop})},
		"an immutable object": {files(final, web)},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := &object.Cluster{}
			cluster.Name = "home"
			rules.Default(cluster)
			cluster.Status.Level = object.Level
			s := statetest.New(t, cluster)
			activate(t, s, files([2]string{"first.yaml", configShop}, web), commitA)
			activate(t, s, files(config, web), commitA) // a file was moved since its last change
			want, settings := allDeclared(t, s.View()), normalizedJSON(t, firstOf[*object.Cluster](s.View()))
			for _, tree := range later {
				p := activate(t, s, tree, commitB)
				statetest.Update(t, s, func(tx *state.Txn) { p.SaveLastGood(tx, object.Scope{}) })
			}
			if cmp.Equal(want, allDeclared(t, s.View())) {
				t.Fatal("the later commits change nothing, so the test shows nothing")
			}
			statetest.Update(t, s, func(tx *state.Txn) {
				if _, problems := plan.RollBack(tx, object.Scope{}, rules, time.Unix(2000, 0)); len(problems) > 0 {
					t.Errorf("problems: %v", problems)
				}
			})
			if diff := cmp.Diff(want, allDeclared(t, s.View())); diff != "" {
				t.Errorf("declared (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(settings, normalizedJSON(t, firstOf[*object.Cluster](s.View()))); diff != "" {
				t.Errorf("settings (-want +got):\n%s", diff)
			}
			if n := state.Len[*object.LastGood](s.View()); n > 0 {
				t.Errorf("%d declarations are still kept", n)
			}
		})
	}
}

// firstOf returns the first object of a kind.
func firstOf[T object.Object](r state.Reader) (found T) {
	for found = range state.List[T](r, "") {
		break
	}
	return found
}
