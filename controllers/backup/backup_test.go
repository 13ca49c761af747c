package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/garbagecollector"
	"github.com/mainstay-cluster/mainstay/controllers/volume"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const day = 24 * time.Hour

var (
	data   = state.Key{Namespace: "default", Name: "data"}
	n1     = state.Key{Name: "n1"}
	home   = state.Key{Name: "home"}
	copied = object.VolumeTaskStatus{Completed: object.StepCopy, Snapshot: &object.BackupSnapshot{ID: "abc"}}
)

// world is a cluster with the node n1 and the claim data. Its clock starts on a Monday at noon.
type world struct {
	t      *testing.T
	store  *state.Store
	runner *engine.SerialRunner
	now    time.Time
}

func newWorld(t *testing.T, others ...engine.Controller) *world {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: home.Name}}
	cluster.Spec.Backups = &object.BackupsSpec{Repository: "/b"}
	cluster.Status.Level = object.Level
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n1.Name}, Spec: corev1.NodeSpec{PodCIDR: "10.0.0.0/24"}}
	node.Status.DeclaredFeatures = []string{object.FeatureRestic, object.FeatureVolumeTasks}
	w := &world{t: t, store: statetest.New(t, cluster, node), now: time.Date(2030, 1, 7, 12, 0, 0, 0, time.UTC)}
	w.runner = engine.NewSerialRunner(w.store, append(others, Controller()))
	w.addClaim(data.Name)
	return w
}

func (w *world) addClaim(name string) {
	claim := &corev1.PersistentVolumeClaim{}
	claim.Namespace, claim.Name = data.Namespace, name
	claim.CreationTimestamp.Time = w.now.Add(-day)
	claim.UID, claim.Spec.VolumeName = types.UID(name), name
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: claim.Namespace, Name: name, UID: claim.UID}
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	pv.Spec.NodeAffinity = provision.VolumeAffinityFor(n1.Name)
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimDelete
	statetest.Put(w.t, w.store, claim, pv)
}

// addPod adds the Pod db, which is not Ready.
func (w *world) addPod(claims ...string) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: data.Namespace, Name: "db"}}
	pod.Spec.NodeName = n1.Name
	for _, name := range claims {
		v := corev1.Volume{Name: name}
		v.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}
		pod.Spec.Volumes = append(pod.Spec.Volumes, v)
	}
	statetest.Put(w.t, w.store, pod)
}

func (w *world) makePodReady() {
	edit(w, state.Key{Namespace: data.Namespace, Name: "db"}, func(pod *corev1.Pod) {
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	})
}

func edit[T object.Object](w *world, key state.Key, change func(T)) {
	statetest.Update(w.t, w.store, func(tx *state.Txn) {
		stored, _ := state.Get[T](tx, key)
		changed := stored.DeepCopyObject().(T)
		change(changed)
		tx.Update(changed)
		tx.SetStatus(changed)
	})
}

func (w *world) annotate(key, value string) {
	edit(w, data, func(c *corev1.PersistentVolumeClaim) { metav1.SetMetaDataAnnotation(&c.ObjectMeta, key, value) })
}

// after lets time pass, and checks the task of the claim data. "" stands for none.
func (w *world) after(d time.Duration, want object.TaskType) {
	w.t.Helper()
	w.now = w.now.Add(d)
	if err := w.runner.RunUntilIdle(w.t.Context(), w.now); err != nil {
		w.t.Fatal(err)
	}
	var got object.TaskType
	if task := tables.BackupTask(w.store.View(), data); task != nil {
		got = task.Spec.Type
	}
	if got != want {
		w.t.Fatalf("at %v: task %q, want %q; status %+v", w.now, got, want, w.status())
	}
}

// report gives the task of the claim data a step and a status.
func (w *world) report(step object.TaskStep, status object.VolumeTaskStatus) {
	key := state.KeyOf(tables.BackupTask(w.store.View(), data))
	edit(w, key, func(task *object.VolumeTask) { task.Spec.Step, task.Status = step, status })
}

// backUp completes a backup that has started, and its pruning.
func (w *world) backUp() {
	w.t.Helper()
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, copied)
	w.after(0, object.TaskPrune)
	w.report(object.StepDone, object.VolumeTaskStatus{Completed: object.StepCopy})
	w.after(0, "")
}

func (w *world) status() object.BackupStatus {
	if backup, ok := state.Get[*object.Backup](w.store.View(), data); ok {
		return backup.Status
	}
	return object.BackupStatus{Skipped: "no Backup"}
}

func (w *world) expect(what, got, want string) {
	w.t.Helper()
	if !strings.Contains(got, want) || want == "" && got != "" {
		w.t.Errorf("%s is %q, want %q", what, got, want)
	}
}

func TestBackupsFollowTheSchedule(t *testing.T) {
	w := newWorld(t)
	w.addPod(data.Name)
	w.now = w.now.Add(time.Hour)
	w.bindNow()
	w.after(0, "")
	w.makePodReady()
	w.backUp()
	w.expect("the repository", w.status().Repository, "/b/home/default/data")
	w.after(14*time.Hour-time.Second, "")
	w.after(time.Second, object.TaskBackup)
	w.backUp()

	w.after(30*day, object.TaskBackup) // the leader was down
	w.report(object.StepDone, copied)
	w.after(0, object.TaskVerify)
	w.report(object.StepDone, copied)
	w.after(0, object.TaskPrune)
	w.report(object.StepDone, copied)
	w.after(time.Hour, "")
	w.expect("the verified backup", w.status().Verify.Snapshot.ID, "abc")
}

func TestFirstBackupWaitsForThePodOfARestoredVolume(t *testing.T) {
	w := newWorld(t)
	w.bindNow()
	w.after(0, "")
	w.after(time.Minute, object.TaskBackup)
}

func TestChangedScheduleCountsFromNow(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	w.annotate(object.BackupScheduleAnnotation, "0 11 * * *")
	edit(w, home, func(c *object.Cluster) { c.Spec.Backups.TimeZone = "Europe/Berlin" })
	w.after(0, "")
	w.after(22*time.Hour-time.Second, "")
	w.after(time.Second, object.TaskBackup)
}

func TestNewHistoryOrRepositoryIsBackedUpImmediately(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	edit(w, state.Key{Name: data.Name}, func(v *corev1.PersistentVolume) {
		v.Annotations = map[string]string{object.HistoryAnnotation: "restored"}
	})
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, copied) // to the old repository
	edit(w, home, func(c *object.Cluster) { c.Spec.Backups.Repository = "/other" })
	w.after(0, object.TaskBackup)
	if s := w.status(); s.Backup.LastSuccess != nil || s.History != "restored" {
		t.Errorf("status %+v", s)
	}
}

func TestFailedBackupIsRetriedWithBackoff(t *testing.T) {
	w := newWorld(t)
	w.after(0, object.TaskBackup)
	for _, delay := range []time.Duration{15 * time.Second, 30 * time.Second} {
		w.report(object.StepCopy, object.VolumeTaskStatus{Error: "disk full"})
		w.after(0, "")
		w.after(delay-time.Second, "")
		w.after(time.Second, object.TaskBackup)
		w.expect("the error", w.status().Backup.Error, "disk full")
	}
	w.backUp()
	w.expect("the error", w.status().Backup.Error, "")
}

func TestP13NothingIsPrunedWhileVerificationFails(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	edit(w, data, func(b *object.Backup) {
		b.Status.Verify = object.BackupRuns{Failures: 1, Error: "damaged", Next: timeOf(w.now.Add(day))}
	})
	w.after(15*time.Hour, object.TaskBackup)
	w.report(object.StepDone, copied)
	w.after(0, "")
	w.after(9*time.Hour, object.TaskVerify)
	w.report(object.StepDone, copied)
	w.after(0, object.TaskPrune)
}

func TestPodsAreStoppedOnlyOnSchedule(t *testing.T) {
	w := newWorld(t)
	w.annotate(object.BackupStopAnnotation, "true")
	w.addPod(data.Name)
	w.makePodReady()
	w.expectStop(false)
	w.report(object.StepCopy, object.VolumeTaskStatus{Error: "no response"})
	w.after(0, "")
	w.after(time.Minute, object.TaskBackup)
	w.expectStop(false)
	w.backUp()
	w.request()
	w.expectStop(false)
	w.backUp()
	w.after(15*time.Hour-time.Minute, object.TaskBackup)
	w.expectStop(true)
	w.report(object.StepDone, object.VolumeTaskStatus{Completed: object.StepCopy, Error: "disk full"})
	w.after(0, "")
	w.after(day-time.Second, "")
	w.expect("the error", w.status().Backup.Error, "disk full")
	w.after(time.Second, object.TaskBackup)
}

func TestEmptyVolumeIsCheckedAgain(t *testing.T) {
	w := newWorld(t)
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, object.VolumeTaskStatus{Completed: object.StepCopy, Skipped: "empty"})
	w.after(0, "")
	w.expect("skipped", w.status().Skipped, "empty")
	w.after(emptyRetry, object.TaskBackup)
	w.backUp()
	w.expect("skipped", w.status().Skipped, "")
}

func TestStalledTaskEnds(t *testing.T) {
	w := newWorld(t)
	w.after(0, object.TaskBackup)
	w.report(object.StepCopy, object.VolumeTaskStatus{DoneBytes: 5})
	w.after(stallTimeout, object.TaskBackup)
	w.after(stallTimeout, "")
	w.expect("the error", w.status().Backup.Error, "no progress")
}

func TestP15NodeThatCannotBackUpIsAnError(t *testing.T) {
	down := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}
	down.Reason = object.ReasonNodeStatusUnknown
	all := []string{object.FeatureRestic, object.FeatureVolumeTasks}
	for want, status := range map[string]corev1.NodeStatus{
		"upgrade it":              {},
		"restic is not installed": {DeclaredFeatures: all[1:]},
		"n1 is unreachable":       {DeclaredFeatures: all, Conditions: []corev1.NodeCondition{down}},
	} {
		w := newWorld(t)
		edit(w, n1, func(n *corev1.Node) { n.Status = status })
		w.after(0, "")
		w.expect("the error", w.status().Backup.Error, want)
		edit(w, n1, func(n *corev1.Node) { n.Status = corev1.NodeStatus{DeclaredFeatures: all} })
		w.after(clockCheckInterval, object.TaskBackup)
		w.expect("the error", w.status().Backup.Error, "")
	}
}

func TestSkippedClaimSaysWhy(t *testing.T) {
	editVolume := func(change func(*corev1.PersistentVolumeSpec)) func(*world) {
		return func(w *world) {
			edit(w, state.Key{Name: data.Name}, func(v *corev1.PersistentVolume) { change(&v.Spec) })
		}
	}
	for want, change := range map[string]func(*world){
		"has the annotation": func(w *world) { w.annotate(object.BackupAnnotation, "false") },
		"ephemeral":          func(w *world) { w.annotate(provision.EphemeralAnnotation, "true") },
		"no spec.backups":    func(w *world) { edit(w, home, func(c *object.Cluster) { c.Spec.Backups = nil }) },
		"no volume yet":      editVolume(func(s *corev1.PersistentVolumeSpec) { s.ClaimRef.UID = "other" }),
		"network volume":     editVolume(func(s *corev1.PersistentVolumeSpec) { s.NodeAffinity = nil }),
		"other data on each": editVolume(func(s *corev1.PersistentVolumeSpec) {
			s.NodeAffinity, s.HostPath = nil, &corev1.HostPathVolumeSource{}
		}),
	} {
		w := newWorld(t)
		w.backUp()
		change(w)
		w.after(2*day, "")
		w.expect("skipped", w.status().Skipped, want)
	}
}

func TestClaimsTakeTurns(t *testing.T) {
	for want, shared := range map[int][]string{1: {"data", "b", "c"}, maxTasksPerNode: nil} {
		w := newWorld(t)
		w.addPod(shared...)
		w.makePodReady()
		w.after(0, object.TaskBackup)
		w.addClaim("b")
		w.addClaim("c")
		w.after(0, object.TaskBackup)
		w.expect("the number of tasks", fmt.Sprint(state.Len[*object.VolumeTask](w.store.View())), fmt.Sprint(want))
	}
}

func TestDeletedDataIsDiscardedUntilTheNextBackup(t *testing.T) {
	w := newWorld(t)
	w.after(0, object.TaskBackup)
	w.report(object.StepDone, copied) // of the data that is deleted
	statetest.Update(t, w.store, func(tx *state.Txn) { volumes.DeleteData(tx, data, "c0ffee", w.now) })
	w.after(0, "")
	w.expect("discarded", fmt.Sprint(w.status().Discarded), "true")
	w.deleteVolume()
	w.addClaim(data.Name)
	w.after(0, object.TaskBackup)
	w.expect("discarded", fmt.Sprint(w.status().Discarded), "true")
	w.backUp()
	w.expect("discarded", fmt.Sprint(w.status().Discarded), "false")
}

func TestP13RolledBackDeletionDiscardsNothing(t *testing.T) {
	w := newWorld(t)
	w.backUp()
	statetest.Update(t, w.store, func(tx *state.Txn) { volumes.DeleteData(tx, data, "c0ffee", w.now) })
	statetest.Update(t, w.store, func(tx *state.Txn) { volumes.CancelDeletions(tx, object.Scope{}, w.now) })
	w.expect("discarded", fmt.Sprint(w.status().Discarded), "false")
}

func (w *world) deleteVolume() {
	statetest.Update(w.t, w.store, func(tx *state.Txn) {
		pv, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: data.Name})
		tx.Delete(pv)
	})
}

func TestBackupOutlivesItsClaimAndItsVolume(t *testing.T) {
	w := newWorld(t, volume.Controllers()...)
	w.after(0, "")
	w.after(podDelay, object.TaskBackup)
	w.backUp()
	statetest.Update(t, w.store, func(tx *state.Txn) {
		claim, _ := state.Get[*corev1.PersistentVolumeClaim](tx, data)
		tx.Delete(claim)
	})
	w.after(0, "")
	w.expect("discarded", fmt.Sprint(w.status().Discarded), "false")
	w.after(provision.DefaultKeepVolumes, "")
	for range 2 { // the warning begins, and ends
		statetest.Update(t, w.store, func(tx *state.Txn) { volume.Expire(tx, provision.DefaultKeepVolumes, w.now) })
	}
	w.expect("discarded", fmt.Sprint(w.status().Discarded), "true")
	w.deleteVolume()
	w.after(0, "")
	w.after(keepGone-time.Second, "")
	w.expect("skipped", w.status().Skipped, "no longer exists")
	w.after(time.Second, "")
	w.expect("skipped", w.status().Skipped, "no Backup")
}

func TestBackupOutlivesItsNamespace(t *testing.T) {
	w := newWorld(t, garbagecollector.Controllers()...)
	edit(w, home, func(c *object.Cluster) { c.Status.Revision = "r" })
	meta := metav1.ObjectMeta{Namespace: "removed", Name: "data"}
	backup := &object.Backup{ObjectMeta: meta, Status: object.BackupStatus{Discarded: true}}
	statetest.Put(t, w.store, backup, &corev1.ConfigMap{ObjectMeta: meta})
	w.after(0, object.TaskBackup)
	_, kept := state.Get[*object.Backup](w.store.View(), state.KeyOf(backup))
	if others := state.Len[*corev1.ConfigMap](w.store.View()); !kept || others > 0 {
		t.Errorf("the Backup is kept: %v; ConfigMaps: %d", kept, others)
	}
}

func TestVeleroAnnotationExcludesVolume(t *testing.T) {
	w := newWorld(t)
	source := &object.Source{}
	source.Namespace, source.Name = data.Namespace, object.SourceName(object.KindFor[*corev1.Pod](), "db")
	source.Spec.Declared = []byte(`{"metadata":{"annotations":{"backup.velero.io/backup-volumes-excludes":"a, data"}}}`)
	statetest.Put(t, w.store, source)
	w.addPod(data.Name)
	w.makePodReady()
	w.after(0, "")
	w.expect("skipped", w.status().Skipped, "backup-volumes-excludes")
	w.annotate(object.BackupAnnotation, "true")
	w.after(0, object.TaskBackup)
}
