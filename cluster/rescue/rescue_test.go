package rescue

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// storeWith returns the store of a cluster at the newest level.
func storeWith(t *testing.T, objects ...object.Object) *state.Store {
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "home", object.Level
	s := statetest.New(t, cluster)
	statetest.Put(t, s, objects...)
	return s
}

func TestP18KeepTaints(t *testing.T) {
	const gone, drained, plain = corev1.TaintNodeOutOfService, "repair", "-"
	declare := func(taint string) []byte {
		switch taint {
		case "":
			return nil
		case plain:
			return []byte(`{"spec": {}}`)
		}
		return fmt.Appendf(nil, `{"spec": {"taints": [{"key": %q, "effect": "NoExecute"}]}}`, taint)
	}
	for name, tc := range map[string]struct {
		before, after string // "" if the Node is not declared
		selects       func(corev1.Taint) bool
		isKept        bool
	}{
		"abandoned":              {plain, gone, IsOutOfService, true},
		"declared and abandoned": {"", gone, IsOutOfService, true},
		"back in service":        {gone, plain, IsOutOfService, true},
		"abandoned earlier":      {gone, gone, IsOutOfService, false},
		"only drained":           {plain, drained, IsOutOfService, false},
		"drained":                {plain, drained, AnyTaint, true},
		"another change":         {"", plain, AnyTaint, false},
	} {
		t.Run(name, func(t *testing.T) {
			node, lastGood, source := &corev1.Node{}, &object.LastGood{}, &object.Source{}
			node.Name = "n1"
			lastGood.Name, lastGood.Spec.Declared = "nodes.n1", declare(tc.before)
			source.Name, source.Spec.Declared = "nodes.n1", declare(tc.after)
			s := storeWith(t, node, lastGood, source)
			var kept []string
			statetest.Update(t, s, func(tx *state.Txn) { kept = KeepTaints(tx, tc.selects) })
			isUndone := state.Len[*object.LastGood](s.View()) > 0
			if isUndone == tc.isKept || (len(kept) > 0) != tc.isKept {
				t.Errorf("a rollback would undo it: %t; kept: %v", isUndone, kept)
			}
		})
	}
}

func TestIsRestoreTellsARenameApart(t *testing.T) {
	volume := &corev1.PersistentVolume{}
	volume.Name, volume.Spec.ClaimRef = "v1", &corev1.ObjectReference{Namespace: "shop", Name: "data"}
	view := storeWith(t, volume).View()
	for name, tc := range map[string]struct {
		kind          object.TaskType
		claim, commit string
		want          bool
	}{
		"a backup":          {object.TaskRestore, "data", "", true},
		"an earlier volume": {object.TaskRebind, "data", "abc", true},
		"a rename":          {object.TaskRebind, "files", "abc", false},
		"a newer copy":      {object.TaskRebind, "data", "", false},
		"a move":            {object.TaskMove, "data", "", false},
	} {
		task := &object.VolumeTask{}
		task.Namespace = "shop"
		task.Spec = object.VolumeTaskSpec{Type: tc.kind, Claim: tc.claim, Commit: tc.commit, Volume: "v1"}
		if got := IsRestore(view, task); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
