package plan_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/traefikapi"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// storeWithSources returns a store with a Cluster and n Sources.
func storeWithSources(t *testing.T, holds *bool, n int) *state.Store {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	cluster.Status.HoldDeletions = holds
	s := statetest.New(t, cluster)
	for i := range n {
		source := &object.Source{}
		source.Namespace, source.Name = "default", fmt.Sprint("configmaps.", i)
		statetest.Put(t, s, source)
	}
	return s
}

// deleting returns a plan that deletes n ConfigMaps of a namespace, and Namespaces.
func deleting(n int, namespace string, namespaces ...string) *plan.Plan {
	p := &plan.Plan{Counts: plan.Counts{Deleted: n + len(namespaces)}}
	for i := range n {
		p.Changes = append(p.Changes, plan.Change{
			Action: plan.Delete,
			Kind:   object.KindFor[*corev1.ConfigMap](),
			Key:    state.Key{Namespace: namespace, Name: fmt.Sprint(i)},
		})
	}
	for _, name := range namespaces {
		p.Changes = append(p.Changes, plan.Change{
			Action: plan.Delete,
			Kind:   object.KindFor[*corev1.Namespace](),
			Key:    state.Key{Name: name},
		})
	}
	return p
}

func TestHoldOnLargeDeletion(t *testing.T) {
	for name, tc := range map[string]struct {
		plan      *plan.Plan
		declared  int
		unrelated string
		want      string // the line that confirms it; "" if the plan is not held
	}{
		"few objects":                {plan: deleting(10, "default"), declared: 10},
		"a small share":              {plan: deleting(12, "default"), declared: 40},
		"many objects":               {plan: deleting(13, "default"), declared: 40, want: "Delete-Objects: 13"},
		"an empty namespace":         {plan: deleting(1, "default", "shop"), declared: 40},
		"a namespace with content":   {plan: deleting(1, "shop", "shop"), declared: 40, want: "Delete-Objects: 2"},
		"another history, no change": {plan: &plan.Plan{}, declared: 40, unrelated: "3f2a9c1d0b1e"},
		"another history, a small change": {
			plan:      deleting(1, "default"),
			declared:  40,
			unrelated: "3f2a9c1d0b1e",
			want:      "Replace-History: 3f2a9c1d0b1e",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			s := storeWithSources(t, new(true), tc.declared)
			if hold := plan.HoldOf(tc.plan, s.View(), tc.unrelated); hold != nil {
				got, _ = trailer.CutScope(hold.Confirm)
			}
			if got != tc.want {
				t.Errorf("confirmed by %q, want %q", got, tc.want)
			}
			for _, off := range []*bool{nil, new(false)} {
				s := storeWithSources(t, off, tc.declared)
				if hold := plan.HoldOf(tc.plan, s.View(), tc.unrelated); hold != nil {
					t.Errorf("held in a cluster that does not ask for it: %+v", hold)
				}
			}
		})
	}
}

func TestHoldRequiresMatchingTrailer(t *testing.T) {
	deletes := &plan.Hold{Deleted: 34}
	replaces := &plan.Hold{Deleted: 34, Unrelated: "3f2a9c1d0b1e"}
	got := map[string][2]bool{}
	want := map[string][2]bool{
		"clean up":                                   {false, false},
		"clean up\n\nDelete-Objects: 34\n":           {true, false},
		"clean up\n\ndelete-objects: 35\nMore: x":    {true, false},
		"clean up\n\nDelete-Objects: 33":             {false, false},
		"clean up\n\nDelete-Objects: all":            {false, false},
		"clean up\n\nReplace-History: 3f2a9c1d0b1e":  {false, true},
		"clean up\n\nReplace-History: another":       {false, false},
		"a text about Delete-Objects: 34, no line\n": {false, false},
	}
	for message := range want {
		got[message] = [2]bool{deletes.ConfirmedBy(message), replaces.ConfirmedBy(message)}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHoldIgnoresObjectsWhoseKindIsNowBuiltIn(t *testing.T) {
	const n = 20
	p := &plan.Plan{Counts: plan.Counts{Deleted: n, Created: n}}
	kind := object.KindFor[*traefikapi.Middleware]()
	for i := range n {
		custom := &object.Custom{Resource: kind.Resource}
		custom.SetGroupVersionKind(kind.GroupVersionKind)
		custom.Namespace, custom.Name = "shop", fmt.Sprint(i)
		stored := custom.Wrap()
		p.Changes = append(p.Changes,
			plan.Change{Action: plan.Create, Kind: kind, Key: state.KeyOf(custom)},
			plan.Change{Action: plan.Delete, Kind: object.KindOf(stored), Key: state.KeyOf(stored), Before: stored})
	}
	if hold := plan.HoldOf(p, storeWithSources(t, new(true), n).View(), ""); hold != nil {
		t.Errorf("the commit is held: %s", hold.Reason())
	}
}
