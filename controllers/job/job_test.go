package job

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// These are Kubernetes' delays before a failed Pod is replaced.
const (
	initialDelay = 10 * time.Second
	maxDelay     = 10 * time.Minute
)

func TestJobRunsToCompletion(t *testing.T) {
	w := start(t, sized(5, 2))
	w.wantStatus("2 active")
	ready := []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	w.report(w.active()[0], corev1.PodStatus{Phase: corev1.PodRunning, Conditions: ready})
	w.wait(time.Minute)
	if got := *w.job().Status.Ready; got != 1 {
		t.Errorf("%d Pods are ready, want 1", got)
	}
	w.exit(0, 0)
	w.wantStatus("2 active, 2 succeeded")
	w.exit(0, 0)
	w.wantStatus("1 active, 4 succeeded")
	w.exit(0)
	w.wantStatus("5 succeeded, Complete/CompletionsReached")
	if status := w.job().Status; status.CompletionTime.Sub(status.StartTime.Time) != time.Minute {
		t.Errorf("it ran from %v to %v, want one minute", status.StartTime, status.CompletionTime)
	}
	if n := len(w.pods()); n != 5 {
		t.Errorf("%d Pods are kept, want 5", n)
	}
	w.mustHaveEvents("Completed", "SuccessfulCreate")
}

func TestJobWithoutWorkStartsNoPods(t *testing.T) {
	start(t, sized(0, 1)).wantStatus("Complete/CompletionsReached")
	start(t, sized(1, 0)).wantStatus("")
}

func TestJobWorkQueueCompletesWithLastPod(t *testing.T) {
	w := start(t, batchv1.JobSpec{Parallelism: new(int32(3))})
	w.exit(0)
	w.wantStatus("2 active, 1 succeeded")
	w.exit(1)
	w.wait(time.Hour)
	w.wantStatus("1 active, 1 succeeded, 1 failed")
	w.exit(0)
	w.wantStatus("2 succeeded, 1 failed, Complete/CompletionsReached")
}

func TestJobStartsInBursts(t *testing.T) {
	w := start(t, sized(burst+1, 0))
	w.update(func(tx *state.Txn) {
		job := w.job().DeepCopy()
		job.Spec.Parallelism = job.Spec.Completions
		tx.Update(job)
	})
	w.run(reconcile)
	if w.wantStatus("500 active"); w.again == 0 {
		t.Error("the controller does not ask to continue")
	}
	w.run(reconcile)
	w.wantStatus("501 active")
}

func TestJobGeneratesSelectorAndLabels(t *testing.T) {
	w := start(t, sized(1, 1))
	job := w.job()
	uid := string(job.UID)
	want := map[string]string{
		"job-name":                           "work",
		"batch.kubernetes.io/job-name":       "work",
		"controller-uid":                     uid,
		"batch.kubernetes.io/controller-uid": uid,
	}
	if diff := cmp.Diff(want, job.Labels); diff != "" {
		t.Errorf("labels of the Job (-want +got):\n%s", diff)
	}
	want[object.JobHashLabel] = object.JobHash(jobOf(sized(1, 1)))
	if diff := cmp.Diff(want, w.pods()[0].Labels); diff != "" {
		t.Errorf("labels of the Pod (-want +got):\n%s", diff)
	}
	if got := metav1.FormatLabelSelector(job.Spec.Selector); got != "batch.kubernetes.io/controller-uid="+uid {
		t.Errorf("the selector is %s", got)
	}
}

func TestJobRunsEachIndexOnce(t *testing.T) {
	w := start(t, indexedOf(5, 3))
	pod := w.active()[2]
	const label = "batch.kubernetes.io/job-completion-index"
	env := pod.Spec.Containers[0].Env[0]
	if pod.Spec.Hostname != "work-2" || !strings.HasPrefix(pod.Name, "work-2-") || pod.Annotations[label] != "2" ||
		env.Name != "JOB_COMPLETION_INDEX" || env.ValueFrom.FieldRef.FieldPath != "metadata.labels['"+label+"']" {
		t.Errorf("the Pod of index 2 is %+v", pod)
	}
	w.exit(1, 0)
	w.wait(maxDelay)
	if got := w.activeIndexes(); got != "0 2 3" {
		t.Errorf("indexes %s are active, want 0 2 3", got)
	}
	w.exit(0, 0, 0)
	w.exit(0)
	w.wantStatus("5 succeeded, 1 failed, Complete/CompletionsReached")
	if got := w.job().Status.CompletedIndexes; got != "0-4" {
		t.Errorf("completed indexes are %s", got)
	}
}

func TestJobBacksOffExponentially(t *testing.T) {
	spec := sized(2, 1)
	spec.BackoffLimit = new(int32(9))
	w := start(t, spec)
	for _, seconds := range []time.Duration{10, 20, 40, 80, 160, 320, 600, 600} {
		w.exit(1)
		if w.again != seconds*time.Second {
			t.Fatalf("the delay is %s, want %ds", w.again, seconds)
		}
		if w.wait(w.again - time.Second); len(w.active()) > 0 {
			t.Fatal("the Pod is replaced too early")
		}
		w.wait(time.Second)
	}
	w.exit(0)
	if w.exit(1); w.again != initialDelay {
		t.Errorf("after a success the delay is %s", w.again)
	}
	w.wait(initialDelay)
	w.exit(1)
	w.wantStatus("1 succeeded, 10 failed, Failed/BackoffLimitExceeded")
	w.mustHaveEvents("BackoffLimitExceeded", "SuccessfulCreate")
}

func TestJobRestartsCountTowardBackoffLimit(t *testing.T) {
	for limit, fatal := range map[int32]int32{0: 1, 1: 1, 3: 3} {
		spec := sized(1, 1)
		spec.BackoffLimit = &limit
		spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
		w := start(t, spec)
		restarted := func(n int32) {
			statuses := []corev1.ContainerStatus{{RestartCount: n}}
			w.report(w.active()[0], corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: statuses})
			w.sync()
		}
		restarted(fatal - 1)
		w.wantStatus("1 active")
		restarted(fatal)
		w.wantStatus("1 terminating, 1 failed, FailureTarget/BackoffLimitExceeded")
		w.stopTerminating()
		w.wantStatus("1 failed, Failed/BackoffLimitExceeded")
	}
}

func TestJobSurvivesRestartsBelowLimit(t *testing.T) {
	spec := sized(3, 1)
	spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	w := start(t, spec)
	for range 3 { // The restarts of a Pod that has succeeded no longer count.
		status := exited(0)
		status.ContainerStatuses[0].RestartCount = defaultBackoffLimit - 1
		pod := w.active()[0]
		w.report(pod, corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: status.ContainerStatuses})
		w.sync()
		w.report(pod, status)
		w.sync()
	}
	w.wantStatus("3 succeeded, Complete/CompletionsReached")
}

func TestJobFailsAtActiveDeadline(t *testing.T) {
	spec := sized(2, 2)
	spec.ActiveDeadlineSeconds = new(int64(60))
	w := start(t, spec)
	if w.wait(59 * time.Second); w.again != time.Second {
		t.Errorf("the controller wakes up in %s, want 1s", w.again)
	}
	w.wantStatus("2 active")
	w.wait(time.Second)
	w.wantStatus("2 terminating, 2 failed, FailureTarget/DeadlineExceeded")
	w.stopTerminating()
	w.wantStatus("2 failed, Failed/DeadlineExceeded")
}

func TestJobSuspendStopsPodsAndDeadline(t *testing.T) {
	spec := sized(3, 2)
	spec.ActiveDeadlineSeconds, spec.Suspend = new(int64(60)), new(true)
	w := start(t, spec)
	w.wantStatus("Suspended/JobSuspended")
	w.change(func(spec *batchv1.JobSpec) { spec.Suspend = new(false) })
	w.exit(0)
	w.change(func(spec *batchv1.JobSpec) { spec.Suspend = new(true) })
	w.wantStatus("2 terminating, 1 succeeded, Suspended/JobSuspended")
	w.stopTerminating()
	w.wait(time.Hour)
	w.change(func(spec *batchv1.JobSpec) { spec.Suspend = new(false) })
	if w.wantStatus("2 active, 1 succeeded"); w.again != time.Minute {
		t.Errorf("the deadline is in %s, want 1m", w.again)
	}
	w.mustHaveEvents("Resumed", "SuccessfulCreate", "SuccessfulDelete", "Suspended")
}

func TestJobLowerParallelismKeepsRunningPod(t *testing.T) {
	w := start(t, indexedOf(3, 3))
	w.report(w.active()[1], corev1.PodStatus{Phase: corev1.PodRunning})
	w.change(func(spec *batchv1.JobSpec) { spec.Parallelism = new(int32(1)) })
	w.stopTerminating()
	if w.wantStatus("1 active"); w.activeIndexes() != "1" {
		t.Errorf("index %s is active, want 1", w.activeIndexes())
	}
}

func TestJobPodReplacementPolicy(t *testing.T) {
	for policy, want := range map[batchv1.PodReplacementPolicy][2]string{
		batchv1.TerminatingOrFailed: {"1 active, 1 terminating, 1 failed", "1 active, 1 failed"},
		batchv1.Failed:              {"1 terminating", "1 succeeded, Complete/CompletionsReached"},
	} {
		spec := indexedOf(1, 1)
		spec.PodReplacementPolicy = &policy
		w := start(t, spec)
		pod := w.active()[0]
		w.withPod(pod, podcontrol.Delete)
		w.sync()
		w.wait(initialDelay)
		w.wantStatus(want[0])
		w.report(pod, exited(0))
		w.stopTerminating()
		w.wantStatus(want[1])
	}
}

func TestJobIsDeletedAfterTTL(t *testing.T) {
	for _, code := range []int32{0, 1} {
		spec := sized(1, 1)
		spec.TTLSecondsAfterFinished, spec.BackoffLimit = new(int32(60)), new(int32(0))
		w := start(t, spec)
		w.wait(time.Hour)
		w.run(deleteIfExpired)
		w.exit(code)
		w.wait(59 * time.Second)
		if w.run(deleteIfExpired); w.job() == nil || w.again != time.Second {
			t.Fatalf("one second early: the Job is %v, again in %s", w.job(), w.again)
		}
		w.wait(time.Second)
		if w.run(deleteIfExpired); w.job() != nil {
			t.Error("the Job is still there")
		}
	}
}
