package node

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/node/usage"
)

// reportedPod returns a copy of a Pod with the status that the server has.
func (s *server) reportedPod(pod *corev1.Pod) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.Status = s.status(pod.UID)
	return pod
}

func TestAContainerIsReportedFromItsSecondMeasurement(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web")
		c.server.bind(pod)
		c.settle()
		c.engine.SetLoad(pod.UID, "app", runtimetest.Load{Millicores: 250, Memory: 1 << 20})
		s := &sampler{meter: c.engine, log: quiet()}
		measure := func() *usage.Report {
			c.after(usage.Every)
			return s.measure(context.Background(), []*corev1.Pod{c.server.reportedPod(pod)})
		}
		if got := measure(); got.Total != nil || len(got.Pods) > 0 {
			t.Errorf("the first measurement yields %+v", got)
		}
		got := measure()
		used := usage.Amount{Millicores: 250, Memory: 1 << 20}
		pods := []usage.Pod{{UID: string(pod.UID), Containers: []usage.Container{{Name: "app", Amount: used}}}}
		want := &usage.Report{At: time.Now(), Window: usage.Every, Total: &used, Pods: pods}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		c.engine.Kill(c.id(pod.UID, "app"), 1)
		if got := measure(); len(got.Pods) > 0 {
			t.Errorf("after a restart: %+v", got.Pods)
		}
	})
}

func TestAServerThatKnowsNoUsageDoesNotDisturbTheAgent(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.answerWith(func(path string) error {
			if path == link.PathUsage {
				return apierrors.NewNotFound(link.NodesResource, "")
			}
			return nil
		})
		c.after(6 * usage.Every)
		c.server.mu.Lock()
		defer c.server.mu.Unlock()
		if sent := c.server.requests[link.PathUsage]; sent < 5 || sent > 6 || c.server.registrations != 1 {
			t.Errorf("%d reports and %d registrations in a minute", sent, c.server.registrations)
		}
	})
}
