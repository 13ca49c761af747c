package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// withoutRollouts has a manifest of each kind that replaces Pods only on a restart. The arguments are the annotations
// of the Pods and their spec.
var withoutRollouts = map[string]string{
	"Pod": `{apiVersion: v1, kind: Pod, metadata: {name: web, annotations: {%s}}, spec: {%s}}`,
	"ReplicaSet": `{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {replicas: 3,
  selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}, annotations: {%s}}, spec: {%s}}}}`,
	"ReplicationController": `{apiVersion: v1, kind: ReplicationController, metadata: {name: web}, spec: {replicas: 3,
  template: {metadata: {labels: {app: web}, annotations: {%s}}, spec: {%s}}}}`,
}

const (
	restartRequest = object.RestartedAtAnnotation + ": '2000-01-01T00:00:00Z'"
	workingSpec    = "containers: [{name: web, image: app:1}]"
)

// healthyPods returns the uids of the healthy Pods outside the Compose project.
func (c *projectCluster) healthyPods() (uids []types.UID) {
	for pod := range state.List[*corev1.Pod](c.view(), "default") {
		if podcontrol.Healthy(pod) {
			uids = append(uids, pod.UID)
		}
	}
	return uids
}

func (c *projectCluster) activeRevision() *object.Revision {
	rev, _ := state.Get[*object.Revision](c.view(), state.Key{Name: tables.Cluster(c.view()).Status.Revision})
	return rev
}

func TestRestartReplacesPodsOneAtATime(t *testing.T) {
	t.Parallel()
	for kind, format := range withoutRollouts {
		t.Run(kind, func(t *testing.T) {
			runProject(t, restartingProject, func(t *testing.T, c *projectCluster) {
				c.push(restartingProject, fmt.Sprintf(format, "", workingSpec))
				old, earlier := c.healthyPods(), c.activeRevision().Name
				isOld := func(uid types.UID) bool { return slices.Contains(old, uid) }

				edited := fmt.Sprintf(format, restartRequest, workingSpec)
				c.git.commit(projectFiles(restartingProject, edited), "restart")
				for range 1200 {
					time.Sleep(100 * time.Millisecond)
					all := len(slices.Collect(state.List[*corev1.Pod](c.view(), "default")))
					if healthy := len(c.healthyPods()); healthy < len(old)-1 || all > len(old) {
						t.Fatalf("%d of %d Pods are healthy", healthy, all)
					}
					if rev := c.activeRevision(); rev.Name != earlier && rev.Status.Phase == object.RevisionConverged {
						break
					}
				}
				restarted := c.healthyPods()
				if len(restarted) != len(old) || slices.ContainsFunc(restarted, isOld) {
					t.Fatalf("Pods %v have become %v: %+v", old, restarted, c.activeRevision().Status)
				}

				c.rebuild()
				c.join("n1")
				if got := c.healthyPods(); !slices.Equal(got, restarted) {
					t.Errorf("a rebuild has replaced the Pods %v with %v", restarted, got)
				}
			})
		})
	}
}

func TestP6RestartOfReplicaSetKeepsPodsUntilTheirSuccessorsCanStart(t *testing.T) {
	t.Parallel()
	format := withoutRollouts["ReplicaSet"]
	for want, tc := range map[string]struct {
		spec string
		mend func(*projectCluster)
	}{
		"image late:1 is not yet on node n1": {
			spec: "containers: [{name: web, image: late:1}]",
			mend: func(c *projectCluster) { c.nodes["n1"].engine.SetRegistry("late:1", nil) },
		},
		"node affinity/selector": {
			spec: workingSpec + ", nodeSelector: {kubernetes.io/hostname: n2}",
			mend: func(c *projectCluster) { c.join("n2") },
		},
	} {
		t.Run(want, func(t *testing.T) {
			runProject(t, restartingProject, func(t *testing.T, c *projectCluster) {
				c.push(restartingProject, fmt.Sprintf(format, "", workingSpec))
				old := c.healthyPods()
				c.push(restartingProject, fmt.Sprintf(format, restartRequest, tc.spec))
				status := c.activeRevision().Status
				if got := c.healthyPods(); !slices.Equal(got, old) || !strings.Contains(status.Message, want) {
					t.Fatalf("Pods %v have become %v: %+v", old, got, status)
				}

				tc.mend(c)
				c.settle()
				c.settle()
				isOld := func(uid types.UID) bool { return slices.Contains(old, uid) }
				if got := c.healthyPods(); len(got) != len(old) || slices.ContainsFunc(got, isOld) {
					t.Errorf("Pods %v have become %v: %+v", old, got, c.activeRevision().Status)
				}
			})
		})
	}
}
