package gitsync

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Each writer of the Cluster's status writes all of it. A commit must not undo what another writer has changed while
// the commit was being planned.
func TestSyncKeepsConcurrentStatusUpdate(t *testing.T) {
	for name, problems := range map[string][]object.Problem{"good": nil, "bad": {{Path: "a.yaml", Message: "no"}}} {
		t.Run(name, func(t *testing.T) {
			store := statetest.New(t, &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}})
			f := &applier{syncEnv: &syncEnv{store: store, repo: "r"}}
			tries := 0
			statetest.Update(t, store, func(tx *state.Txn) {
				f.applyCommit(tx, loadedCommit{problems: problems}, time.Now())
				if tries++; tries == 1 {
					statetest.Update(t, store, pauseEvictions)
				}
			})
			if got := tables.Cluster(store.View()).Status; len(got.Conditions) != 1 || got.Repo != "r" || tries != 2 {
				t.Errorf("after %d tries the status is %+v", tries, got)
			}
		})
	}
}

func pauseEvictions(tx *state.Txn) {
	cluster := tables.Cluster(tx).DeepCopy()
	cluster.Status.Conditions = []metav1.Condition{{Type: object.EvictionsPaused, Status: metav1.ConditionTrue}}
	tx.SetStatus(cluster)
}

// A Revision keeps only fifty problems. If there are more, each different message must be among them.
func TestRevisionKeepsDistinctProblems(t *testing.T) {
	var problems []object.Problem
	for i := range 300 {
		p := object.Problem{Path: "a.yaml", Line: i + 1, Message: "kind Job is not supported"}
		problems = append(problems, p)
	}
	problems = append(problems, object.Problem{Path: "b.yaml", Line: 1, Message: "is not YAML"})
	kept := selectProblems(problems)
	if len(kept) != maxProblems || kept[0].Line != 1 || kept[1].Line != 2 || kept[maxProblems-1].Path != "b.yaml" {
		t.Errorf("%d are kept, the last is %v", len(kept), kept[len(kept)-1])
	}
}

// Older versions repeated passwords that lacked quotes. A new leader removes them once, and then writes nothing more.
func TestPasswordsInOldRevisionsAreRedacted(t *testing.T) {
	old := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "0123456789ab"}}
	old.Status.Phase = object.RevisionRejected
	old.Status.Problems = []object.Problem{
		{Path: "a.yaml", Line: 4, Message: "alias *mail42 has no anchor &mail42 before it in this document"},
		{Path: "b.yaml", Line: 4, Message: "tag !mail42 is not known: write a plain value"},
		{Path: "c.yaml", Line: 4, Message: "is not YAML"},
	}
	store := statetest.New(t, old)
	f := &syncEnv{store: store}
	if err := f.redactOldRevisions(t.Context()); err != nil {
		t.Fatal(err)
	}
	after := store.View()
	rev, _ := state.Get[*object.Revision](after, state.KeyOf(old))
	got := rev.Status.Problems
	want := []object.Problem{
		{Path: "a.yaml", Line: 4, Message: redactedMessage},
		{Path: "b.yaml", Line: 4, Message: redactedMessage},
		{Path: "c.yaml", Line: 4, Message: "is not YAML"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("problems: %+v", got)
	}
	if err := f.redactOldRevisions(t.Context()); err != nil || store.View().Version != after.Version {
		t.Errorf("version %d, then %d: %v", after.Version, store.View().Version, err)
	}
}
