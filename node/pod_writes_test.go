package node

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
)

func TestP18CrashedPodReportsWhetherItHasWritten(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.WriteToVolumes() // as the Pod before it did
		c.advance(time.Second)
		pod := aPod("web")
		path := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}}
		pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: path}}
		pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
		c.server.bind(pod)
		expect := func(want corev1.ConditionStatus) {
			c.t.Helper()
			c.advance(time.Second)
			status := c.server.status("uid-web")
			var got corev1.ConditionStatus
			if lasting.IsReported(&status) {
				got = findCondition(&status, lasting.Written).Status
			}
			if got != want {
				c.t.Fatalf("the condition is %q, want %q", got, want)
			}
		}
		crash := func() { c.engine.Kill(c.containerID("uid-web", "app"), 1) }
		expect("")
		crash() // the first restart is immediate
		expect("")
		crash()
		expect(corev1.ConditionFalse)
		c.advance(time.Minute)
		expect("")
		c.engine.WriteToVolumes()
		crash()
		expect(corev1.ConditionTrue)
	})
}
