// Package servertest has the fixtures that the tests of packages server and simulation share.
package servertest

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Converged reports whether the active revision has converged with n Pods.
func Converged(n int) func(state.Reader) bool {
	return func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		if cluster == nil || cluster.Status.Revision == "" || state.Len[*corev1.Pod](r) != n {
			return false
		}
		rev, ok := state.Get[*object.Revision](r, state.Key{Name: cluster.Status.Revision})
		return ok && rev.Status.Phase == object.RevisionConverged
	}
}

// UIDs returns the name and the UID of each Pod.
func UIDs(r state.Reader) []string {
	var all []string
	for pod := range state.List[*corev1.Pod](r, "") {
		all = append(all, pod.Name+" "+string(pod.UID))
	}
	return all
}

// ReadyCount counts the Pods that are Ready.
func ReadyCount(r state.Reader) (n int) {
	for pod := range state.List[*corev1.Pod](r, "") {
		if podstatus.PodReady(pod) {
			n++
		}
	}
	return n
}

// BuiltWeb is a Deployment whose image is built from the directory app.
const BuiltWeb = `apiVersion: mainstay.dev/v1alpha1
kind: ImageBuild
metadata: {name: web}
spec: {image: web, context: app}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  strategy: {type: Recreate}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: app, image: web}]
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway,
         labelSelector: {matchLabels: {app: web}}}
`

// Dockerfile runs a script in line 3.
func Dockerfile(script string) string { return "FROM scratch\nCOPY main.txt /\nRUN " + script + "\n" }

// NewKey returns a key for servers, and its private text.
func NewKey(t *testing.T) (*agekey.Key, string) {
	t.Helper()
	key, secret, err := agekey.Generate()
	check(t, err)
	return key, secret
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
