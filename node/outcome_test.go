package node

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// A Job's failure policy needs the exit code of an evicted Pod, although the Pod is removed a moment after it stops.
func TestTheOutcomeOfAJobsPodIsReportedWithItsRemoval(t *testing.T) {
	for code, want := range map[int]string{0: "Succeeded app#0:Completed(0)", 42: "Failed app#0:Error(42)"} {
		inCluster(t, func(c *cluster) {
			c.engine.Behave(always(runtimetest.Behaviour{ExitCode: code}))
			c.server.bind(aPod("job", policy(corev1.RestartPolicyNever), func(pod *corev1.Pod) {
				pod.Finalizers = []string{batchv1.JobTrackingFinalizer}
			}))
			c.settle()
			c.server.answerWith(func(path string) error { // Otherwise the status may get through before the removal.
				if path == link.PathReport {
					return away(path)
				}
				return nil
			})
			c.server.delete("uid-job", 30)
			c.after(10 * time.Second)
			c.server.answerWith(nil)
			c.after(time.Minute)
			c.server.mu.Lock()
			defer c.server.mu.Unlock()
			if history := c.server.history["job"]; history[len(history)-1] != want || len(c.server.pods) > 0 {
				t.Errorf("the server heard %q and has %d Pods, want %q at the end", history, len(c.server.pods), want)
			}
		})
	}
}
