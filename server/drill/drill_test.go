package drill

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var dataClaim = state.Key{Namespace: "default", Name: "data"}

// recovery is a watched store in which the restore of dataClaim has started. The test acts as the node.
type recovery struct {
	t         *testing.T
	store     *state.Store
	interrupt func()
	result    chan *Report
}

func watchRecovery(t *testing.T, objects ...object.Object) *recovery {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
	cluster.Spec.Backups = &object.BackupsSpec{Repository: "/backups"}
	cluster.Status = object.ClusterStatus{Level: object.Level, Head: "abc"}
	claim := &corev1.PersistentVolumeClaim{}
	claim.Namespace, claim.Name = dataClaim.Namespace, dataClaim.Name
	objects = append(objects, cluster, claim, &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "abc"}})
	store := statetest.Run(t, state.New(statetest.Schema(), time.Now), objects...)
	ctx, interrupt := context.WithCancel(t.Context())
	r := &recovery{
		t:         t,
		store:     store,
		interrupt: interrupt,
		result:    make(chan *Report, 1),
	}
	go func() {
		report, err := New(io.Discard).Watch(ctx, store, health.NewMonitor(store))
		if err != nil {
			t.Error(err)
		}
		r.result <- report
	}()
	time.Sleep(podTimeout + checkInterval/2)
	if tables.Transfer(store.View(), dataClaim) == nil {
		t.Fatal("a claim without a Pod is not restored")
	}
	return r
}

func (r *recovery) report(status object.VolumeTaskStatus) {
	statetest.Update(r.t, r.store, func(tx *state.Txn) {
		task := tables.Transfer(tx, dataClaim).DeepCopy()
		task.Status = status
		tx.SetStatus(task)
	})
}

func (r *recovery) finish(backup *object.BackupSnapshot) {
	r.report(object.VolumeTaskStatus{Completed: object.StepFinish, Snapshot: backup})
	statetest.Update(r.t, r.store, func(tx *state.Txn) {
		claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, dataClaim)
		claim = claim.DeepCopy()
		claim.Spec.VolumeName = "restored"
		tx.Update(claim)
		tx.Delete(tables.Transfer(tx, dataClaim))
	})
}

func (r *recovery) expect(texts ...string) {
	r.t.Helper()
	var out strings.Builder
	(<-r.result).Print(&out)
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			r.t.Errorf("the report lacks %q:\n%s", text, &out)
		}
	}
}

func TestDrillWaitsForSlowRestoreAndReportsAgeOfData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backup := &object.BackupSnapshot{ID: "4f1c9a2e", Time: metav1.NewTime(time.Now().Add(-9 * time.Hour))}
		r := watchRecovery(t)
		for i := range int64(12) {
			r.report(object.VolumeTaskStatus{DoneBytes: i + 1})
			time.Sleep(5 * time.Minute)
		}
		r.finish(backup)
		r.expect("data is 10h old: backup 4f1c9a2e", "passed in 1h0m4s. Claims recovered: 1 of 1")
	})
}

func TestP15DrillFailsIfClaimHasNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := watchRecovery(t)
		r.finish(nil)
		r.expect("Missing:\n  claim default/data: empty, because the target has no backup", "failed after 4s")
	})
}

func TestDrillGivesUpOnFailingRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := watchRecovery(t)
		r.report(object.VolumeTaskStatus{Error: "backup target: no response"})
		r.expect("Missing:\n  claim default/data: not restored: backup target: no response", "failed after 1m")
	})
}

func TestP15DrillFailsIfWorkloadDoesNotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := plantest.Desired(t, "web.yaml", `{apiVersion: apps/v1, kind: Deployment,
			metadata: {namespace: default, name: web}, spec: {progressDeadlineSeconds: 900}}`)
		source := &object.Source{Spec: object.SourceSpec{APIVersion: "apps/v1", Kind: "Deployment", Name: "web"}}
		source.Namespace, source.Name = "default", object.SourceName(object.KindFor[*appsv1.Deployment](), "web")
		r := watchRecovery(t, web.Object, source)
		r.finish(&object.BackupSnapshot{ID: "4f1c9a2e"})
		r.expect("Missing:\n  Deployment default/web", "failed after 15m4s", "Workloads recovered: 0 of 1")
	})
}

func TestInterruptedDrillDoesNotPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := watchRecovery(t)
		r.finish(&object.BackupSnapshot{ID: "4f1c9a2e"})
		time.Sleep(settleTime / 2)
		r.interrupt()
		r.expect("was interrupted")
	})
}
