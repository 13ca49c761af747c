package server

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const servedDatabase = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: APP}}
  template:
    metadata: {labels: {app: APP}}
    spec: {containers: [{name: main, image: IMAGE, args: [serve], volumeMounts: [{name: CLAIM, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata: {name: CLAIM, labels: {chart: CHART}}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: APP}, ports: [{port: 80}], clusterIP: ADDRESS}
`

// writeDatabase declares servedDatabase. changes are pairs of a word in it and a value.
func (c *releaseCluster) writeDatabase(changes ...string) {
	defaults := []string{"APP", "a", "IMAGE", "hello:1.0", "CLAIM", "data", "CHART", "v1", "ADDRESS", "None"}
	c.write(map[string]string{"db.yaml": strings.NewReplacer(append(changes, defaults...)...).Replace(servedDatabase)})
}

func (c *releaseCluster) expectStarts(want int) {
	c.t.Helper()
	c.await(object.RevisionConverged)
	if got := c.Take(); len(got) != want {
		c.t.Fatalf("these containers have started: %q, want %d", got, want)
	}
}

func TestP13ImmutableFieldsChangeInOneCommitAndKeepTheVolume(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.writeDatabase()
	c.commitWith("")
	c.expectStarts(1)
	volume := c.volumeOf("db")

	c.writeDatabase("CHART", "v2")
	c.commitWith("")
	c.expectStarts(0)

	const trailer = "Replace-Objects: Service default/db, StatefulSet default/db (cluster c@main)"
	c.writeDatabase("APP", "b", "ADDRESS", `""`)
	_, planned := c.planDirectory(t, c.repo)
	if !strings.Contains(planned, trailer) || !strings.Contains(planned, "spec.selector of StatefulSet default/db") {
		t.Errorf("the plan does not name the field and the trailer:\n%s", planned)
	}
	if confirm := c.commitWith(""); confirm != trailer {
		t.Fatalf("the commit needs %q, want %q", confirm, trailer)
	}
	c.commitWith(trailer)
	c.expectStarts(1)
	service, _ := state.Get[*corev1.Service](c.running.store.View(), state.Key{Namespace: "default", Name: "db"})
	if !strings.HasPrefix(service.Spec.ClusterIP, "10.") || c.volumeOf("db") != volume {
		t.Errorf("the Service has the address %q, and the Pod has volume %s", service.Spec.ClusterIP, c.volumeOf("db"))
	}

	c.writeDatabase("APP", "b", "CLAIM", "files")
	c.commitWith(trailer + "\nRename-Volume: default/data-db-0 default/files-db-0")
	c.expectStarts(1)
	key := state.Key{Namespace: "default", Name: "files-db-0"}
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](c.running.store.View(), key)
	if claim.Spec.VolumeName != volume {
		t.Errorf("the claim of the renamed template has volume %s, want %s", claim.Spec.VolumeName, volume)
	}
}

func TestP6OldPodServesNewSelectorUntilItsSuccessorCanStart(t *testing.T) {
	c := newReleaseCluster(t, "")
	c.writeDatabase()
	c.commitWith("")
	c.expectStarts(1)
	c.writeDatabase("APP", "b", "IMAGE", "missing:1.0")
	c.commitWith("Replace-Objects: StatefulSet default/db")
	until(t, c.running, "the pull has failed", func(r state.Reader) bool {
		for node := range state.List[*corev1.Node](r, "") {
			return strings.Contains(node.Status.String(), "missing:1.0")
		}
		return false
	})
	ready := 0
	for slice := range state.List[*discoveryv1.EndpointSlice](c.running.store.View(), "default") {
		if slice.Labels[discoveryv1.LabelServiceName] == "db" && len(slice.Endpoints) == 1 &&
			*slice.Endpoints[0].Conditions.Ready {
			ready++
		}
	}
	if started := c.Take(); ready != 1 || len(started) > 0 {
		t.Errorf("the Service has %d ready endpoints, and %q have started", ready, started)
	}
}
