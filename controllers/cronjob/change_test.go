package cronjob

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func (w *fixture) change(how func(*batchv1.CronJob) *batchv1.CronJob) {
	w.t.Helper()
	statetest.Update(w.t, w.store, func(tx *state.Txn) { tx.Update(how(w.cron().DeepCopy())) })
	w.sync()
}

func fixImage(c *batchv1.CronJob) *batchv1.CronJob {
	c.Spec.JobTemplate.Spec.Template.Spec.Containers[0].Image = "backup:2"
	return c
}

// addPod gives the oldest Job a Pod whose containers have the states.
func (w *fixture) addPod(states ...corev1.ContainerState) {
	job := w.jobs()[0]
	pod := podcontrol.FromTemplate(&job.Spec.Template, job)
	for _, s := range states {
		pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, corev1.ContainerStatus{State: s})
	}
	statetest.Put(w.t, w.store, pod)
}

func waitingFor(reason string) corev1.ContainerState {
	return corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason}}
}

func (w *fixture) mustRun(image string) {
	w.t.Helper()
	if got := w.jobs()[0].Spec.Template.Spec.Containers[0].Image; got != image {
		w.t.Errorf("the Job runs %s, want %s", got, image)
	}
}

func TestCronJobReplacesOutdatedJobOnlyIfBlocked(t *testing.T) {
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for name, tc := range map[string]struct {
		states []corev1.ContainerState
		want   string
	}{
		"no such image":      {[]corev1.ContainerState{waitingFor("ImagePullBackOff")}, "backup:2"},
		"no such key":        {[]corev1.ContainerState{waitingFor("CreateContainerConfigError")}, "backup:2"},
		"starting":           {[]corev1.ContainerState{waitingFor("ContainerCreating")}, "backup:1"},
		"running":            {[]corev1.ContainerState{running}, "backup:1"},
		"one of two running": {[]corev1.ContainerState{running, waitingFor("ImagePullBackOff")}, "backup:1"},
		"between restarts":   {[]corev1.ContainerState{waitingFor(podproblem.CrashLoop)}, "backup:1"},
	} {
		t.Run(name, func(t *testing.T) {
			w := hourly(t, batchv1.CronJobSpec{ConcurrencyPolicy: batchv1.ForbidConcurrent})
			w.wait(30 * time.Minute)
			w.addPod(tc.states...)
			first := w.jobs()[0].UID
			if w.wait(time.Minute); w.jobs()[0].UID != first {
				t.Fatal("a run of the current template was replaced")
			}
			w.change(fixImage)
			w.wantJobs("01:00")
			w.mustRun(tc.want)
		})
	}
}

func TestCronJobReplacesBlockedJobWithLatestRun(t *testing.T) {
	w := hourly(t, batchv1.CronJobSpec{ConcurrencyPolicy: batchv1.ForbidConcurrent})
	w.wait(30 * time.Minute)
	w.addPod(waitingFor("ContainerCreating"))
	w.wait(2 * time.Hour)
	w.change(fixImage)
	w.wantJobs("03:00")
	w.mustRun("backup:2")
}

// After a rebuild, the restored Job has the new template, and its Pod the old one.
func TestCronJobChecksRestoredJobByItsPod(t *testing.T) {
	for image, want := range map[string]string{"backup:1": "01:00", "typo:1": ""} {
		w := hourly(t, batchv1.CronJobSpec{ConcurrencyPolicy: batchv1.ForbidConcurrent})
		w.wait(30 * time.Minute)
		job := w.jobs()[0]
		pod := podcontrol.FromTemplate(&job.Spec.Template, job)
		pod.CreationTimestamp.Time = w.now.Add(-time.Hour)
		pod.Spec.NodeName, pod.Spec.Containers[0].Image = "n1", image
		done := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: done}, {State: waitingFor("ErrImagePull")}}
		statetest.Put(t, w.store, pod)
		w.sync()
		w.wantJobs(want) // Part of its work is done, so it is not repeated.
	}
}

func TestCronJobScheduleChangeIsNotRetroactive(t *testing.T) {
	w := createdAt(t, at("2030-01-01T00:30:00Z"), batchv1.CronJobSpec{Schedule: "0 20 * * *"})
	w.wait(70 * time.Minute)
	w.change(func(c *batchv1.CronJob) *batchv1.CronJob {
		c.Spec.Schedule = "38 1 * * *"
		return object.Rescheduled(c, w.now.Add(time.Second)) // recorded by a server whose clock is ahead
	})
	w.wait(23 * time.Hour)
	w.wantJobs("")
	w.wait(time.Hour)
	w.wantJobs("01:38")
}
