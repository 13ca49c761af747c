package recovery

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRestoredSnapshotDiscardsNoBackups(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	backup := &object.Backup{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
	backup.Status.Discarded = true
	store := statetest.New(t, cluster, backup)
	_, err := store.Update(t.Context(), func(tx *state.Txn) error { return dropObservedState(tx, time.Now()) })
	if got, _ := state.Get[*object.Backup](store.View(), state.KeyOf(backup)); err != nil || got.Status.Discarded {
		t.Errorf("status %+v, error %v", got.Status, err)
	}
}
