package controllers_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// releaseOf returns a commit with a workload, and a Job that comes before it.
func releaseOf(kind, migration, app string) []string {
	before := "mainstay.dev/before: " + kind + "/web"
	return []string{jobManifest("migrate", migration, before, ""), webManifest(kind, app, "")}
}

func TestJobHoldsNewPodsWhileOldOnesServe(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(releaseOf(kind, "migrate:1", "web:1")...)
			r.mustHaveStarted("migrate:1")
			r.exit("migrate:1", 0, "")
			r.mustHaveStarted("web:1")
			r.mustHavePhase(object.RevisionConverged)

			r.commit(releaseOf(kind, "migrate:2", "web:2")...)
			r.advanceClock(time.Hour) // longer than the progress deadline
			r.mustHaveStarted("migrate:2")
			r.mustHavePhase(object.RevisionActive,
				"Job default/migrate: 0 of 1 Pods succeeded", kind+" default/web waits for Job migrate to succeed")

			old := r.running("web:1")
			statetest.Update(t, r.store, func(tx *state.Txn) { tx.Delete(old) })
			r.run()
			r.mustHaveStarted("web:1")

			r.exit("migrate:2", 0, "")
			r.mustHaveStarted("web:2")
			r.mustHavePhase(object.RevisionConverged)
		})
	}
}

func TestUnreadableOrderHoldsWorkloadsUntilTheNextCommit(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(releaseOf("Deployment", "migrate:1", "web:1")...)
	r.mustHaveStarted("migrate:1")
	statetest.Update(t, r.store, func(tx *state.Txn) {
		for _, source := range slices.Collect(state.List[*object.Source](tx, "default")) {
			if object.OrderRecord.Has(source) {
				damaged := source.DeepCopy()
				damaged.Annotations[object.OrderRecord.Key] = "{"
				tx.Update(damaged)
			}
		}
	})
	r.run()
	r.mustHaveStarted()
	r.mustHavePhase(object.RevisionActive, "the record of its order is unreadable")

	r.commit(releaseOf("Deployment", "migrate:1", "web:1")...)
	r.mustHavePhase(object.RevisionActive, "waits for Job migrate to succeed")
	r.exit("migrate:1", 0, "")
	r.mustHaveStarted("web:1")
}

func TestProgressDeadlineStartsAfterJob(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(releaseOf(kind, "migrate:1", "broken:1")...)
			r.advanceClock(time.Hour)
			r.exit("migrate:1", 0, "")
			r.advanceClock(object.ProgressDeadline - time.Minute)
			r.mustHavePhase(object.RevisionActive)
			r.advanceClock(2 * time.Minute)
			r.mustHavePhase(object.RevisionFailed, "no progress")
		})
	}
}

func TestJobHoldsReplicaSetAndReplicationController(t *testing.T) {
	for _, kind := range []string{"ReplicaSet", "ReplicationController"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(releaseOf(kind, "migrate:1", "web:1")...)
			r.mustHaveStarted("migrate:1")
			r.mustHavePhase(object.RevisionActive, kind+" default/web waits for Job migrate")
			r.exit("migrate:1", 0, "")
			r.mustHaveStarted("web:1")
		})
	}
}

func TestJobDoesNotHoldUnchangedWorkload(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "ReplicationController"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(webManifest(kind, "web:1", ""))
			r.commit(releaseOf(kind, "migrate:1", "web:1")...)
			old := r.running("web:1")
			statetest.Update(t, r.store, func(tx *state.Txn) { tx.Delete(old) })
			r.run()
			r.mustHaveStarted("migrate:1", "web:1", "web:1")
		})
	}
}

func TestJobHoldsRevertedTemplate(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(webManifest(kind, "web:1", ""))
			r.commit(webManifest(kind, "web:2", ""))
			r.commit(releaseOf(kind, "undo:1", "web:1")...)
			r.mustHaveStarted("undo:1", "web:1", "web:2")
			r.commit(webManifest(kind, "web:1", "")) // Removing the Job releases the workload.
			r.mustHaveStarted("web:1")
		})
	}
}

func TestJobFailureFailsRevisionsUntilChanged(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(webManifest("Deployment", "web:1", ""))
	r.commit(releaseOf("Deployment", "migrate:1", "web:2")...)
	pod := r.exit("migrate:1", 3, "1\n2\n3\n4\n\n5\nno such table\n")
	how := "Pod " + pod + " exited with code 3"
	r.mustHavePhase(object.RevisionFailed, "Job default/migrate failed: "+how+" (")
	var lines []string
	for e := range state.List[*corev1.Event](r.store.View(), "") {
		if strings.Contains(e.Message, "no such table") {
			lines = append(lines, e.Reason+": "+e.Message)
		}
	}
	if want := "LastLines: " + how + ": 2 | 3 | 4 | 5 | no such table"; len(lines) != 1 || lines[0] != want {
		t.Errorf("Events with the last lines: %q, want %q", lines, want)
	}

	r.commit(releaseOf("Deployment", "migrate:1", "web:3")...)
	r.mustHavePhase(object.RevisionFailed, "failed earlier and is unchanged", how+" (")
	r.mustHaveStarted("migrate:1", "web:1")
	r.running("web:1")

	r.commit(releaseOf("Deployment", "migrate:2", "web:3")...)
	r.exit("migrate:2", 0, "")
	r.mustHaveStarted("migrate:2", "web:3")
	r.mustHavePhase(object.RevisionConverged)
}

func TestJobFollowsHooksAndWaves(t *testing.T) {
	const hook, wave = "argocd.argoproj.io/hook: ", "argocd.argoproj.io/sync-wave: "
	r := newRepo(t, object.ClusterSpec{})
	r.commit(
		jobManifest("a", "last:1", hook+"PostSync", ""),
		jobManifest("b", "after:1", wave+`"3"`, ""),
		webManifest("Deployment", "web:1", wave+`"2"`),
		jobManifest("c", "before:1", hook+"Sync, "+wave+`"1"`, ""),
		jobManifest("d", "plain:1", "", ""),
		jobManifest("e", "second:1", hook+"PreSync", ""),
		jobManifest("f", "first:1", `helm.sh/hook: "pre-install,pre-upgrade", helm.sh/hook-weight: "-5"`, ""),
	)
	r.mustHavePhase(object.RevisionActive, "Job default/f: 0 of 1")
	for _, image := range []string{"first:1", "second:1", "plain:1", "before:1"} {
		r.mustHaveStarted(image)
		r.exit(image, 0, "")
	}
	r.mustHaveStarted("after:1", "web:1")
	r.exit("after:1", 0, "")
	r.exit("last:1", 0, "")
	r.mustHavePhase(object.RevisionConverged)
}

func TestJobPostSyncWaitsForRollout(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	check := jobManifest("check", "check:1", "helm.sh/hook: post-upgrade", "activeDeadlineSeconds: 10")
	r.commit(check, webManifest("Deployment", "broken:1", ""))
	r.advanceClock(time.Minute) // The Job's deadline does not run yet.
	r.mustHaveStarted("broken:1")
	r.mustHavePhase(object.RevisionActive, "Job default/check waits for Deployment web to roll out")
	r.commit(check, webManifest("Deployment", "web:1", ""))
	r.mustHaveStarted("check:1", "web:1")
}

func TestHooksAndWavesNeedAJob(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	early := `argocd.argoproj.io/sync-wave: "-1", argocd.argoproj.io/hook: PreSync`
	r.commit(
		strings.ReplaceAll(webManifest("Deployment", "broken:1", early), "web", "db"),
		webManifest("Deployment", "web:1", `argocd.argoproj.io/sync-wave: "2"`),
		jobManifest("plain", "plain:1", "", ""),
	)
	r.mustHaveStarted("broken:1", "plain:1", "web:1")
}

func TestJobWaitsForEarlierJob(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(jobManifest("a", "seed:1", "", ""), jobManifest("b", "schema:1", "mainstay.dev/before: Job/a", ""))
	r.mustHaveStarted("schema:1")
	r.exit("schema:1", 0, "")
	r.mustHaveStarted("seed:1")
}
