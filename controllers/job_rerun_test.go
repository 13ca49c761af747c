package controllers_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestJobRerunsOnlyIfSpecChanges(t *testing.T) {
	first := jobManifest("once", "once:1", "", "")
	for name, tc := range map[string]struct {
		manifest string
		again    bool
	}{
		"moved":        {manifest: first},
		"annotation":   {manifest: jobManifest("once", "once:1", "team: a", "")},
		"suspend":      {manifest: jobManifest("once", "once:1", "", "suspend: true")},
		"parallelism":  {manifest: jobManifest("once", "once:1", "", "parallelism: 2")},
		"TTL":          {manifest: jobManifest("once", "once:1", "", "ttlSecondsAfterFinished: 0")},
		"deadline":     {manifest: jobManifest("once", "once:1", "", "activeDeadlineSeconds: 5")},
		"backoffLimit": {manifest: strings.Replace(first, "backoffLimit: 0", "backoffLimit: 3", 1)},
		"image":        {manifest: jobManifest("once", "once:2", "", ""), again: true},
		"completions":  {manifest: jobManifest("once", "once:1", "", "completions: 2"), again: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(first)
			r.exit("once:1", 0, "")
			r.mustHaveStarted("once:1")
			said := len(r.commit(tc.manifest)) > 0
			if ran := len(r.started) > 0; said != tc.again || ran != tc.again {
				t.Errorf("the plan says that it runs again: %t; it does: %t; want %t", said, ran, tc.again)
			}
		})
	}
}

func TestJobDoesNotRerunAfterExpiry(t *testing.T) {
	const hook = "helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-succeeded"
	for name, manifest := range map[string]string{
		"TTL":  jobManifest("once", "once:1", "", "ttlSecondsAfterFinished: 60"),
		"hook": jobManifest("once", "once:1", hook, ""),
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(manifest)
			r.exit("once:1", 0, "")
			r.mustHaveStarted("once:1")
			r.advanceClock(time.Minute)
			for _, r = range []*repo{r, r.rebuilt()} {
				r.commit(manifest)
				r.mustHaveStarted()
				r.mustHavePhase(object.RevisionConverged)
				if r.job("once") != nil || state.Len[*corev1.Pod](r.store.View()) > 0 {
					t.Fatal("the Job or its Pod still exists")
				}
			}
			if again := r.commit(strings.Replace(manifest, "once:1", "once:2", 1)); len(again) != 1 {
				t.Errorf("the plan says that %v run again, want the changed Job", again)
			}
			r.mustHaveStarted("once:2")
		})
	}
}

func TestJobIsRestoredAfterRebuild(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	manifests := releaseOf("Deployment", "migrate:1", "web:1")
	r.commit(manifests...)
	name := r.exit("migrate:1", 0, "")
	was := r.job("migrate").Status

	r = r.rebuilt()
	r.commit(manifests...)
	r.mustHaveStarted()
	r.mustHavePhase(object.RevisionConverged)
	if diff := cmp.Diff(was, r.job("migrate").Status); diff != "" {
		t.Errorf("the Job's status (-before +after):\n%s", diff)
	}
	pod, ok := state.Get[*corev1.Pod](r.store.View(), state.Key{Namespace: "default", Name: name})
	if !ok || len(pod.OwnerReferences) != 1 {
		t.Errorf("the Job has not adopted its Pod: %+v", pod)
	}
}

func TestJobFailureSurvivesRebuild(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	manifest := jobManifest("slow", "slow:1", "", "activeDeadlineSeconds: 10")
	r.commit(manifest)
	pod := r.running("slow:1").Name
	r.advanceClock(time.Minute)

	r = r.rebuilt()
	r.commit(manifest)
	r.mustHaveStarted()
	r.mustHavePhase(object.RevisionFailed, "Pod "+pod+" did not finish", "activeDeadlineSeconds")
	if object.JobCondition(r.job("slow"), batchv1.JobFailed) == nil {
		t.Errorf("the Job's status is %+v", r.job("slow").Status)
	}
}

func TestJobHoldKeepsOldPodsAfterRebuild(t *testing.T) {
	for _, kind := range []string{"Deployment", "StatefulSet", "DaemonSet"} {
		t.Run(kind, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(webManifest(kind, "web:1", ""))
			r.commit(releaseOf(kind, "migrate:1", "web:2")...)

			r = r.rebuilt()
			r.commit(releaseOf(kind, "migrate:1", "web:2")...)
			r.mustHaveStarted()
			r.running("web:1")
			r.exit("migrate:1", 0, "")
			r.mustHaveStarted("web:2")
			r.mustHavePhase(object.RevisionConverged)
		})
	}
}

func TestP18RunningJobFinishesBeforeItsSuccessorStarts(t *testing.T) {
	for _, rebuild := range []bool{false, true} {
		r := newRepo(t, object.ClusterSpec{})
		r.commit(jobManifest("once", "once:1", "", ""))
		r.mustHaveStarted("once:1")
		old := r.running("once:1").Name
		if rebuild {
			r = r.rebuilt()
		}
		r.commit(jobManifest("once", "once:2", "", ""))
		r.commit(jobManifest("once", "once:3", "", ""))
		r.advanceClock(time.Hour)
		r.mustHaveStarted()
		r.mustHavePhase(object.RevisionActive, "waits for Pod "+old+" of its previous run to finish")
		r.exit("once:1", 0, "")
		r.mustHaveStarted("once:3")
		if n := state.Len[*corev1.Pod](r.store.View()); n != 1 {
			t.Errorf("%d Pods, want only that of the new run", n)
		}
	}
}

func TestP18RenamedJobWaitsForItsRunningPredecessor(t *testing.T) {
	renamed := jobManifest("migrate-2", "migrate:2", "", "")
	for name, end := range map[string]func(*repo){
		"it finishes": func(r *repo) { r.exit("migrate:1", 0, "") },
		"it hangs": func(r *repo) {
			r.intent.Stops = []string{"default/migrate-1"}
			r.commit(renamed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(jobManifest("migrate-1", "migrate:1", "", ""))
			r.mustHaveStarted("migrate:1")
			r.advanceClock(time.Minute)
			r.commit(renamed)
			r.advanceClock(time.Hour)
			r.mustHaveStarted()
			r.running("migrate:1")
			r.mustHavePhase(object.RevisionActive, "of a removed Job to finish", "`Stop-Job: default/migrate-1")
			end(r)
			r.mustHaveStarted("migrate:2")
			if n := state.Len[*corev1.Pod](r.store.View()); n != 1 {
				t.Errorf("%d Pods, want only that of the new Job", n)
			}
		})
	}
}

func TestP16CommitEndsAReplacedRunThatHangs(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(jobManifest("once", "once:1", "", ""))
	r.mustHaveStarted("once:1")
	r.commit(jobManifest("once", "once:2", "", ""))
	r.mustHavePhase(object.RevisionActive, "`Stop-Job: default/once (cluster c)`")
	for range 2 { // the second commit leaves the declared run alone
		r.intent.Stops = []string{"default/once"}
		r.commit(jobManifest("once", "once:2", "", ""))
		r.running("once:2")
	}
	r.mustHaveStarted("once:2")
}

func TestReplacedRunStopsIfItCrashesOrIsRemoved(t *testing.T) {
	for name, end := range map[string]func(*repo){
		"crashes": func(r *repo) { r.crashAgain("once:1") },
		"removed": func(r *repo) { r.commit(webManifest("Deployment", "web:1", "")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepo(t, object.ClusterSpec{})
			r.commit(jobManifest("once", "once:1", "", ""))
			old := state.KeyOf(r.running("once:1"))
			r.commit(jobManifest("once", "once:2", "", ""))
			end(r)
			if _, exists := state.Get[*corev1.Pod](r.store.View(), old); exists {
				t.Error("the Pod of the old run still exists")
			}
		})
	}
}

func TestP18RunningJobOutlivesARollbackAndIsNotRepeated(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.commit(webManifest("Deployment", "web:1", ""))
	migration := jobManifest("migrate", "migrate:1", "", "")
	r.commit(migration, webManifest("Deployment", "broken:1", ""))
	r.advanceClock(time.Hour)
	r.mustHaveReturnedTo("r1")
	r.exit("migrate:1", 0, "")
	r.mustHaveStarted("broken:1", "migrate:1", "web:1")
	r.commit(migration, webManifest("Deployment", "web:2", ""))
	r.mustHaveStarted("web:2")
	r.mustHavePhase(object.RevisionConverged)
}

func TestJobThatCannotStartHasADeadline(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.commit(webManifest("Deployment", "web:1", ""))
	r.commit(releaseOf("Deployment", "missing:1", "web:2")...)
	r.advanceClock(object.ProgressDeadline - time.Minute)
	r.mustHavePhase(object.RevisionActive)
	r.advanceClock(2 * time.Minute)
	r.mustHavePhase(object.RevisionFailed, "Job default/migrate", "no progress for 10m")
	r.mustHaveReturnedTo("r1")
}

func TestJobRerunsWhenRevertedOrRedeclared(t *testing.T) {
	for _, rollsBack := range []bool{false, true} { // with rollbacks, results are kept while a commit is observed
		r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(rollsBack)})
		for i, image := range []string{"once:1", "once:2", "once:1"} {
			if again := r.commit(jobManifest("once", image, "", "")); i > 0 && len(again) != 1 {
				t.Errorf("commit %d: the plan says that %v run again", i+1, again)
			}
			r.exit(image, 0, "")
		}
		r.commit(webManifest("Deployment", "web:1", ""))
		if n := state.Len[*object.JobResult](r.store.View()); n > 0 && !rollsBack {
			t.Errorf("%d results are left of a Job that is not declared", n)
		}
		r.commit(jobManifest("once", "once:1", "", ""))
		r.running("once:1")
	}
}

func TestJobDoesNotRerunOnRollback(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{RollbackOnFailure: new(true)})
	r.commit(releaseOf("Deployment", "migrate:1", "web:1")...)
	r.exit("migrate:1", 0, "")
	r.mustHaveStarted("migrate:1", "web:1")

	r.commit(releaseOf("Deployment", "migrate:2", "web:2")...)
	r.exit("migrate:2", 1, "oops")
	r.mustHavePhase(object.RevisionFailed, "exited with code 1")
	r.mustHaveStarted("migrate:2")
	back, _ := state.Get[*object.Revision](r.store.View(), state.Key{Name: "r1"})
	if back.Status.Phase != object.RevisionConverged || !object.JobFinished(r.job("migrate")) {
		t.Fatalf("the fallback is %+v, and its Job %+v", back.Status, r.job("migrate").Status)
	}

	// The failed run is tried again by the next commit. This time it succeeds, but the Deployment fails.
	if again := r.commit(releaseOf("Deployment", "migrate:2", "broken:1")...); len(again) != 1 {
		t.Errorf("the plan says that %v run again, want the failed Job", again)
	}
	r.exit("migrate:2", 0, "")
	r.advanceClock(time.Hour)
	r.mustHavePhase(object.RevisionFailed, "no progress")
	r.mustHaveStarted("broken:1", "migrate:2")

	if again := r.commit(releaseOf("Deployment", "migrate:2", "web:2")...); len(again) > 0 {
		t.Errorf("the plan says that %v run again", again)
	}
	r.mustHaveStarted("web:2")
	r.mustHavePhase(object.RevisionConverged)
	if n := state.Len[*object.JobResult](r.store.View()); n != 1 {
		t.Errorf("%d results, want only that of the declared run", n)
	}
}

func TestJobResultIsCopiedToThreeNodes(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(jobManifest("once", "once:1", "", ""))
	r.exit("once:1", 0, "")
	keepers := func() []string {
		r.run()
		return slices.Collect(state.List[*object.JobResult](r.store.View(), ""))[0].Spec.Nodes
	}
	statetest.Put(t, r.store, nodeThatIsReady("n2"), nodeThatIsReady("n3"))
	keepers()
	statetest.Put(t, r.store, nodeThatIsReady("n4"))
	if diff := cmp.Diff([]string{"n1", "n2", "n3"}, keepers()); diff != "" {
		t.Errorf("after nodes have joined (-want +got):\n%s", diff)
	}
	statetest.Update(t, r.store, func(tx *state.Txn) {
		node, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n2"})
		tx.Delete(node)
	})
	if diff := cmp.Diff([]string{"n1", "n3", "n4"}, keepers()); diff != "" {
		t.Errorf("after a node has left (-want +got):\n%s", diff)
	}
}

func TestP18ReplacedRunMayHaveBegunUnlessItsNodeNamesAnObstacle(t *testing.T) {
	r := newRepo(t, object.ClusterSpec{})
	r.commit(jobManifest("migrate", "missing:1", "", "")) // its node reports nothing
	r.commit(jobManifest("migrate", "migrate:2", "", ""))
	r.mustHaveStarted()
	r.mustHavePhase(object.RevisionActive, "of its previous run to finish")

	for pod := range state.List[*corev1.Pod](r.store.View(), "") {
		pod = pod.DeepCopy()
		waiting := &corev1.ContainerStateWaiting{Reason: "ContainerCreating", Message: "a Secret is missing"}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: waiting}}}
		statetest.Update(t, r.store, func(tx *state.Txn) { tx.SetStatus(pod) })
	}
	r.run()
	r.mustHaveStarted("migrate:2")
}
