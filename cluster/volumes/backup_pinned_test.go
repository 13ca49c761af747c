package volumes_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP13BackupsBeforeUpdatesPushNoOthersOut(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	status := object.BackupStatus{Snapshots: []object.BackupSnapshot{{ID: "requested"}, {ID: "hourly"}, {ID: "old"}}}
	for i := range 7 {
		update := object.UpdateBackup{Snapshot: fmt.Sprint("update", i), Time: metav1.NewTime(now)}
		status.BeforeUpdates = slices.Insert(status.BeforeUpdates, 0, update)
		status.Snapshots = slices.Insert(status.Snapshots, 0, object.BackupSnapshot{ID: update.Snapshot})
	}
	want := []string{"update6", "update5", "update4", "update3", "update2", "requested", "hourly"}
	if diff := cmp.Diff(want, volumes.PinnedBackups(&status, object.BackupRetention{Last: 2}, now)); diff != "" {
		t.Errorf("the pinned backups (-want +got):\n%s", diff)
	}
}
