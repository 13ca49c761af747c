package revision

import (
	"cmp"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// closedPorts returns the Pods without a probe that the commit waits for, because they do not listen as before.
// Git does not always show whether anybody needs such a Pod. So once it has taken unusually long, the commit
// waits only while requests fail in its namespace.
func (c *collector) closedPorts() (facts []verdict.Fact) {
	for _, closed := range c.health.ClosedPods() {
		workload := workloadOf(c, closed.Pod)
		name, pod := wording.Name(workload), wording.Short(closed.Pod)
		if closed.IsOpening {
			facts = append(facts, *pendingf("%s: %s has not opened a port yet", name, pod))
			continue
		}
		client, failure := c.failingClientOf(closed)
		if client == nil {
			continue
		}
		text := fmt.Sprintf("%s: %s accepts no connections, and %s %s", name, pod, wording.Short(client), failure)
		facts = append(facts, verdict.Fact{
			Object:   workload,
			Subject:  closed.Expected.Subject,
			Text:     func() string { return text },
			Progress: func(time.Time) time.Time { return closed.CreationTimestamp.Time },
		})
	}
	return facts
}

// failingClientOf returns a Pod of the same namespace whose requests have kept failing since the commit, or nil.
func (c *collector) failingClientOf(closed health.ClosedPod) (*corev1.Pod, *responses.Failure) {
	reports, changedAt := readNodeReports(c), c.changedAt(closed.Expected)
	if len(reports.failures)+len(reports.outages) == 0 {
		return nil, nil
	}
	for pod := range state.List[*corev1.Pod](c, closed.Namespace) {
		regression, _ := reports.of(pod.Status.PodIP)
		failure := cmp.Or(regression, reports.outages[pod.Status.PodIP])
		if failure != nil && failure.Repeated && !failure.Since.Before(changedAt) {
			return pod, failure
		}
	}
	return nil, nil
}
