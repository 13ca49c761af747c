package node

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/node/meter"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// reportedPod returns a copy of a Pod with its status from the server.
func (s *server) reportedPod(pod *corev1.Pod) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.Status = s.status(pod.UID)
	return pod
}

func TestUsageIsReportedFromSecondSample(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web")
		c.server.bind(pod)
		c.settle()
		c.engine.SetLoad(pod.UID, "app", runtimetest.Load{Millicores: 250, Memory: 1 << 20})
		s := &meter.Sampler{Meter: c.engine, Log: quiet()}
		measure := func() *usage.Report {
			c.advance(usage.ReportInterval)
			return s.Measure(context.Background(), []*corev1.Pod{c.server.reportedPod(pod)})
		}
		if got := measure(); got.Total != nil || len(got.Pods) > 0 {
			t.Errorf("the first measurement yields %+v", got)
		}
		got := measure()
		used := usage.Amount{Millicores: 250, Memory: 1 << 20}
		pods := []usage.Pod{{UID: string(pod.UID), Containers: []usage.Container{{Name: "app", Amount: used}}}}
		want := &usage.Report{At: time.Now(), Window: usage.ReportInterval, Total: &used, Pods: pods}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		c.engine.Kill(c.containerID(pod.UID, "app"), 1)
		if got := measure(); len(got.Pods) > 0 {
			t.Errorf("after a restart: %+v", got.Pods)
		}
	})
}

func TestUsageUnsupportedByServerIsHarmless(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.failRequests(func(path string) error {
			if path == nodeproto.PathUsage {
				return apierrors.NewNotFound(nodeproto.NodesResource, "")
			}
			return nil
		})
		c.advance(6 * usage.ReportInterval)
		c.server.mu.Lock()
		defer c.server.mu.Unlock()
		if sent := c.server.requests[nodeproto.PathUsage]; sent < 5 || sent > 6 || c.server.registrations != 1 {
			t.Errorf("%d reports and %d registrations in a minute", sent, c.server.registrations)
		}
	})
}
