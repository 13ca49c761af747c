package health

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// Unready says why a workload or a bare Pod is not ready. Like a Symptom, it needs only the objects' own status.
type Unready struct {
	Text string
	Pod  *corev1.Pod // the Pod that Text is about, or nil

	CrashedContainer string // the container whose log may say more, or ""
	FailsProbe       bool   // the Pod's Events may say more
	MayStillRun      bool   // Text says how to release a Pod on a lost node
}

// UnreadyWorkload returns nil if a workload has all its Pods, and they are ready and up to date. Unlike a check, it
// does not wait for minReadySeconds or for a Job to complete. pods are those of the newest template.
func UnreadyWorkload(r *object.Rollout, pods []*corev1.Pod) *Unready {
	isOutdated := r.Updated != nil && (*r.Updated < max(r.Desired, r.Pods) || !r.Observed)
	if r.Ready >= r.Desired && !isOutdated && r.Failed == "" {
		return nil
	}
	return cmp.Or(UnreadyPod(pods...), &Unready{Text: cmp.Or(r.WaitingFor, r.Message, r.Failed, "waiting")})
}

// PodText says what a Pod is doing, or why it is not ready.
func PodText(pod *corev1.Pod) string {
	if u := UnreadyPod(pod); u != nil {
		return u.Text
	}
	return podStep(pod, classifyPod(pod)).Text
}

// UnreadyPod describes the Pod with the most severe problem. It returns nil if all are ready or being deleted.
func UnreadyPod(pods ...*corev1.Pod) *Unready {
	var u Unready
	var worst podHealth
	for _, pod := range pods {
		if h := classifyPod(pod); h.problem.Severity > worst.problem.Severity {
			u.Pod, worst = pod, h
		}
	}
	if u.Pod == nil {
		return nil
	}
	if worst.reason == reasonSlowStart {
		worst.reason = reasonStarting // only a check knows how long a start may take
	}
	u.Text = podStep(u.Pod, worst).Text
	u.FailsProbe = worst.problem.Severity == podproblem.NotReady
	if c := crashedContainer(u.Pod); c != nil && podproblem.IsCrashing(c) {
		u.CrashedContainer = c.Name
	}
	if c := podstatus.PodCondition(u.Pod, podproblem.MayStillRun); c.Status == corev1.ConditionTrue {
		u.Text = wording.Short(u.Pod).String() + ": " + c.Message
		u.MayStillRun = true
	}
	return &u
}
