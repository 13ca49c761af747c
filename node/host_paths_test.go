package node

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// inProject makes a Pod a Compose service that writes to a host path.
func inProject(project, path string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Namespace, p.Annotations = project, map[string]string{}
		dockeropts.PodOptions{Project: project}.Annotate(p.Annotations)
		p.Spec.Volumes = []corev1.Volume{{Name: "data"}}
		p.Spec.Volumes[0].HostPath = &corev1.HostPathVolumeSource{Path: path}
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/data"}}
	}
}

func TestP13RenamedProjectWaitsForItsHostPath(t *testing.T) {
	for name, tc := range map[string]struct {
		project, path string
		waits         bool
	}{
		"renamed":      {"store", "/srv/db", true},
		"another path": {"store", "/srv/other", false},
		"a rollout":    {"shop", "/srv/db", false},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
				c.server.bind(aPod("old", inProject("shop", "/srv/db")))
				c.settle()
				c.server.delete("uid-old", 60)
				c.settle()
				c.server.bind(aPod("new", inProject(tc.project, tc.path)))
				c.advance(30 * time.Second)
				if waits := c.starts("app") == 1; waits != tc.waits {
					t.Errorf("the new Pod waits: %t", waits)
				}
				c.advance(time.Minute)
				c.wantStatus("uid-new", "Running app#0:Ready")
			})
		})
	}
}
