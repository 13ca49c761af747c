package volumetask_test

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func restore(claim, commit string) object.VolumeTaskSpec {
	source := &object.RestoreSource{Namespace: "shop", Claim: claim}
	return object.VolumeTaskSpec{Type: object.TaskRestore, Claim: claim, Commit: commit, Restore: source}
}

func rebind(claim, volume string) object.VolumeTaskSpec {
	return object.VolumeTaskSpec{Type: object.TaskRebind, Claim: claim, Commit: "c2", Volume: volume}
}

// switchTo runs until a claim has another volume, on which Pods must find the given number of writes.
func (w *world) switchTo(claim string, writes int) {
	w.t.Helper()
	old := w.claim(claim).Spec.VolumeName
	if !w.runUntil(func() bool { return w.claim(claim).Spec.VolumeName != old }) {
		w.fatalf("claim %s keeps its volume", claim)
	}
	w.acknowledged[claim] = writes
	w.settle()
}

// crashAndRebuild stops all machines, and rebuilds the cluster with some of them.
func (w *world) crashAndRebuild(join ...string) {
	for _, m := range w.machines {
		m.crash()
	}
	w.sleep(time.Minute)
	w.rebuild()
	for _, name := range join {
		w.join(w.machine(name))
		w.settle()
	}
}

func TestP13RestoreStaysOnItsNodeAndCanBeUndone(t *testing.T) {
	for name, nodeName := range map[string]string{"scheduled": "", "with nodeName": "n1"} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
			commit(w, "a", func(d *appsv1.Deployment) { d.Spec.Template.Spec.NodeName = nodeName })
			w.settle()
			old := w.volume("files")
			w.snapshot = &backup{writes: 1000, time: w.now()}
			w.start(restore("files", "c1"))
			w.reach("files", object.StepFinish)
			w.machine("n1").stalled = true
			if w.settle(); len(w.machine("n1").pods) > 0 {
				w.fatalf("a Pod has started with a claim that is held")
			}
			w.machine("n1").stalled = false
			w.switchTo("files", 1000)
			got := w.wantRunning("files", "n1").Annotations
			if got[object.RestoredByAnnotation] != "c1" || got[object.RestoredFromAnnotation] != "past" ||
				got[object.HistoryAnnotation] != "" {
				t.Errorf("annotations = %v, want commit c1, the backup's history, and a new history", got)
			}

			w.start(rebind("files", old.Name))
			w.switchTo("files", w.machine("n1").disks[old.Name].writes)
			w.crashAndRebuild("n1", "n2", "n3")
			if back := w.wantRunning("files", "n1"); back.Name != old.Name {
				t.Errorf("volume after the undo and a rebuild = %s, want %s", back.Name, old.Name)
			}
		})
	}
}

func TestRestoreOfLostVolumeGoesToAnotherNodeDespiteBudget(t *testing.T) {
	w := newWorld(t, testClaim(data), testClaim(wal), testDeployment("db", data, wal), budget(1))
	w.machine("n1").crash()
	w.taint("n1", corev1.TaintNodeOutOfService)
	w.snapshot = &backup{writes: 1000, time: w.now()}
	w.start(restore(data, ""))
	w.start(restore(wal, ""))
	w.acknowledged[wal] = 1000
	w.switchTo(data, 1000)
	w.wantRunning(data, "n2")

	// The old volume has no seal. Its node rejoins a rebuilt cluster first, and then the newer one wins.
	w.untaint("n1", corev1.TaintNodeOutOfService)
	w.crashAndRebuild()
	w.join(w.machine("n1"))
	w.runUntil(func() bool { return w.volume(data) != nil && w.volume(wal) != nil })
	w.join(w.machine("n2"), w.machine("n3"))
	w.run(w.runners[len(w.runners)-1])
	w.settle()
	w.wantRunning(data, "n2")
	w.wantEvent("node n2 has returned with newer data")
}

func TestAutomaticRestoreIsCanceledIfTheVolumeComesBack(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	old := w.volume("files")
	w.machine("n1").crash()
	w.taint("n1", corev1.TaintNodeOutOfService)
	w.start(restore("files", ""))
	w.reach("files", object.StepFinish)
	w.untaint("n1", corev1.TaintNodeOutOfService)
	w.join(w.machine("n1"))
	w.run(w.runners[len(w.runners)-1])
	w.settle()
	if kept := w.wantRunning("files", "n1"); kept.Name != old.Name {
		t.Errorf("volume = %s, want %s", kept.Name, old.Name)
	}
}

func TestCloneWaitsForAPodAndLeavesItsSourceAlone(t *testing.T) {
	w := newWorld(t, database(), testClaim("copy"))
	pod := w.pod("db-0")
	w.start(object.VolumeTaskSpec{Type: object.TaskClone, Claim: "copy", Volume: w.volume(data).Name})
	w.settle()
	w.wantWaiting("copy", "no Pod uses the claim yet")

	d := testDeployment("staging", "copy")
	d.Spec.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "n3"}
	w.declare(d)
	w.runUntil(func() bool { return w.volume("copy") != nil })
	clone := w.machine("n3").disks[w.volume("copy").Name]
	if clone == nil || clone.writes == 0 || object.HistoryOf(clone.record) != clone.record.Name {
		w.fatalf("clone = %+v, want the source's data and a history of its own", clone)
	}
	w.wantUntouched(pod)
}

func TestP13RebindTakesVolumeOfAnotherNamespaceAndRevertReturnsIt(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	w.drain("n1") // leaves an outdated copy under the old name
	w.settle()
	w.undrain("n1")
	moved := w.volume("files")
	renamed := testClaim("files")
	renamed.Namespace = "store"
	w.declare(renamed)
	w.update(func(tx *state.Txn) {
		volumes.RemoveClaim(tx, w.claim("files"), w.now())
		volumes.StartTask(tx, "store", rebind("files", moved.Name), w.now())
	})
	w.settle()
	task := tables.Transfer(w.store.View(), state.KeyOf(renamed))
	if task == nil || !strings.Contains(task.Spec.Waiting, "still in use by claim shop/files") {
		w.fatalf("the Rebind does not wait for the Pod of the old claim")
	}
	commit(w, "a", func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) })
	w.settle()
	renamed = get[*corev1.PersistentVolumeClaim](w, state.KeyOf(renamed))
	if renamed.Spec.VolumeName != moved.Name {
		w.fatalf("the new claim has volume %q", renamed.Spec.VolumeName)
	}

	w.update(func(tx *state.Txn) {
		volumes.RemoveClaim(tx, renamed, w.now())
		tx.Create(testClaim("files"))
	})
	commit(w, "a", func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(1)) })
	w.settle()
	w.wantRunning("files", "n2")
}

func TestVolumeNameFromGitFollowsMoveAfterRebuild(t *testing.T) {
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
	name := w.volume("files").Name
	commit(w, "files", func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = name })
	w.drain("n1")
	w.settle()
	w.undrain("n1")
	w.crashAndRebuild("n1", "n3", "n2")
	w.wantRunning("files", "n2")

	if _, expires := volumes.KeptUntil(get[*corev1.PersistentVolume](w, state.Key{Name: name})); !expires {
		t.Error("the outdated copy is kept forever")
	}

	delete(w.machine("n1").disks, name) // its retention has ended
	w.crashAndRebuild("n1", "n3", "n2")
	w.wantRunning("files", "n2")
}

func TestSealedVolumeIsUsedOnlyIfNothingIsNewer(t *testing.T) {
	for name, tc := range map[string]struct {
		backups   *object.BackupsSpec
		backupAge time.Duration // before the seal; 0 if there is no backup
		want      string
	}{
		"no backups":     {want: "OutdatedVolume: Using volume"},
		"no backup yet":  {backups: &object.BackupsSpec{}, want: "OutdatedVolume: Using volume"},
		"an older one":   {backups: &object.BackupsSpec{}, backupAge: time.Second, want: "OutdatedVolume: Using"},
		"a newer backup": {backups: &object.BackupsSpec{}, backupAge: -time.Minute, want: "restored from backup b1"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
			sealed := w.machine("n1").disks[w.volume("files").Name]
			w.drain("n1")
			w.settle()
			w.undrain("n1")
			if tc.backupAge != 0 {
				w.snapshot = &backup{writes: 1000, time: w.now().Add(-tc.backupAge)}
			}
			w.backups = tc.backups
			w.crashAndRebuild("n1", "n3")
			if why := volumes.AwaitedVolume(w.store.View(), w.claim("files")); !strings.Contains(why, "node n2") {
				w.fatalf("the claim waits for %q, want n2", why)
			}

			w.taint("n2", corev1.TaintNodeOutOfService)
			if tc.backupAge < 0 {
				w.switchTo("files", 1000)
			} else {
				w.switchTo("files", sealed.writes)
			}
			w.wantRunning("files", "n1")
			w.wantEvent(tc.want)
		})
	}
}

func TestAdoptedVolumeIsNotCalledEmpty(t *testing.T) {
	const adopted = "which takes over the data that Docker has"
	for name, tc := range map[string]struct{ annotation, value, want string }{
		"a new volume": {dockeropts.AdoptAnnotation, "false", "which is empty because there is no backup"},
		"adopt":        {dockeropts.AdoptAnnotation, "true", adopted},
		"external":     {dockeropts.DockerVolumesAnnotation, `{"files": {"name": "a", "external": true}}`, adopted},
	} {
		t.Run(name, func(t *testing.T) {
			project := &corev1.Namespace{}
			project.Name, project.Annotations = "shop", map[string]string{tc.annotation: tc.value}
			w := newWorld(t, project)
			w.backups = &object.BackupsSpec{}
			w.rebuild()
			w.join(w.machines...)
			w.declare(testClaim("files"), testDeployment("a", "files"))
			w.start(restore("files", ""))
			w.settle()
			w.wantEvent(tc.want)
		})
	}
}

func TestBackupStopsPodsOnlyAsLongAsItMayNeed(t *testing.T) {
	for name, tc := range map[string]struct {
		fault     func(*machine)
		wantError string
	}{
		"success": {fault: func(*machine) {}},
		"error":   {fault: func(m *machine) { m.failure = "target is full" }, wantError: "target is full"},
		"hang":    {fault: func(m *machine) { m.stalled = true }, wantError: "gave up after 15m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, database())
			task := func() *object.VolumeTask { return tables.BackupTask(w.store.View(), keyOf(data)) }
			w.start(object.VolumeTaskSpec{Type: object.TaskBackup, Claim: data, Node: "n1", StopPods: true})
			w.runUntil(func() bool { return task().Spec.Step == object.StepFinish })
			if task().Spec.Step != object.StepFinish || len(w.machine("n1").pods) > 0 {
				w.fatalf("the backup does not get the volume for itself")
			}
			tc.fault(w.machine("n1"))
			w.settle()
			if name == "hang" {
				w.sleep(15 * time.Minute)
				w.settle()
			}
			w.wantRunning(data, "n1")
			got := task().Status.Error
			if task().Spec.Step != object.StepDone || !strings.HasPrefix(got, tc.wantError) ||
				(got == "") != (tc.wantError == "") {
				t.Errorf("step %s with error %q, want Done with %q", task().Spec.Step, got, tc.wantError)
			}
		})
	}
}

func TestBackupTouchesNoPodIfTargetIsDownOrBudgetForbids(t *testing.T) {
	w := newWorld(t, database(), budget(0))
	pod := w.pod("db-0")
	w.machine("n1").failure = "connection refused"
	w.start(object.VolumeTaskSpec{Type: object.TaskBackup, Claim: data, Node: "n1", StopPods: true})
	w.settle()
	w.wantUntouched(pod)

	w.setBudget(1)
	w.machine("n1").failure = ""
	w.settle()
	w.sleep(time.Hour)
	w.settle()
	w.wantUntouched(pod)
	task := tables.BackupTask(w.store.View(), keyOf(data))
	if task.Spec.Step != object.StepDone || !strings.Contains(task.Status.Error, "PodDisruptionBudget all") {
		t.Errorf("step %s with error %q, want Done because of the budget", task.Spec.Step, task.Status.Error)
	}
}

// The copy of a cancelled transfer has no seal, and its node may not get to erase it.
func TestP13RebuildIgnoresCopyOfCanceledTransfer(t *testing.T) {
	for name, start := range map[string]func(*world){
		"Move":    func(w *world) { w.drain("n1") },
		"Restore": func(w *world) { w.start(restore("files", "c1")) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
			old := w.volume("files")
			start(w)
			w.reach("files", object.StepFinish)
			task := w.transfer("files")
			destination := w.machine(task.Spec.Node)
			w.runUntil(func() bool { return destination.disks[task.Spec.NewVolume.Name] != nil })
			unused := destination.disks[task.Spec.NewVolume.Name]
			w.undrain("n1")
			w.update(func(tx *state.Txn) { volumes.CancelTask(tx, w.transfer("files"), w.now()) })
			w.settle()
			destination.disks[unused.record.Name] = unused

			w.crashAndRebuild("n2", "n3", "n1")
			if kept := w.wantRunning("files", "n1"); kept.Name != old.Name {
				t.Errorf("volume = %s, want %s", kept.Name, old.Name)
			}
		})
	}
}

func TestP13SnapshotFromBeforeMoveFindsTheNewVolume(t *testing.T) {
	for _, order := range [][]string{{"n1", "n3", "n2"}, {"n2", "n3", "n1"}} {
		w := newWorld(t, testClaim("files"), testDeployment("a", "files"))
		old := w.volume("files")
		w.drain("n1")
		w.settle()
		w.undrain("n1")
		w.crashAndRebuild()
		edit(w, keyOf("files"), func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = old.Name })
		w.update(func(tx *state.Txn) {
			stored := old.DeepCopy()
			tx.Create(stored)
			volumes.ResetClaim(tx, stored)
		})
		w.settle()
		for i, name := range order {
			w.join(w.machine(name))
			w.settle()
			if why := volumes.AwaitedVolume(w.store.View(), w.claim("files")); i == 0 && name == "n1" && why == "" {
				t.Error("the claim does not wait for the node that the seal names")
			}
		}
		w.wantRunning("files", "n2")
	}
}

func TestP13RestoreReplacesPodsThatBorrowTheVolume(t *testing.T) {
	borrowed := testClaim("borrowed")
	borrowed.Annotations = map[string]string{dockeropts.LenderAnnotation: "shop/files"}
	w := newWorld(t, testClaim("files"), testDeployment("a", "files"), borrowed, testDeployment("b", "borrowed"))
	w.settle()
	before := volumes.PodsUsing(w.store.View(), keyOf("borrowed"))[0]
	w.snapshot = &backup{writes: 1000, time: w.now()}
	w.start(restore("files", "c1"))
	w.switchTo("files", 1000)
	if after := volumes.PodsUsing(w.store.View(), keyOf("borrowed")); len(after) != 1 || after[0].UID == before.UID {
		t.Errorf("Pod %s still has the old volume", before.Name)
	}
}
