package server

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestNodeGetsNoTokenForAnotherNodesPod(t *testing.T) {
	t.Parallel()
	_, running, pod, n2 := twoNodeCluster(t)
	client := nodeproto.New([]string{running.localAddress}, n2.ToServers)
	refs := []nodeproto.PodRef{{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID}}
	_, err := client.Tokens(t.Context(), nodeproto.TokensRequest{Node: "n1", Pods: refs})
	if !apierrors.IsForbidden(err) {
		t.Errorf("in the name of n1: %v, want forbidden", err)
	}
	answer, err := client.Tokens(t.Context(), nodeproto.TokensRequest{Node: "n2", Pods: refs})
	must(t, err)
	if got := answer.Pods[0]; got.Denied == "" || got.Mounted != "" || len(got.Projected) > 0 {
		t.Errorf("in its own name: %+v, want a refusal", got)
	}
}

const privatePods = `apiVersion: v1
kind: Secret
metadata: {name: registry}
type: kubernetes.io/dockerconfigjson
stringData: {.dockerconfigjson: '{"auths":{}}'}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: puller}, imagePullSecrets: [{name: registry}]}
---
apiVersion: v1
kind: Pod
metadata: {name: first}
spec: {serviceAccountName: puller, containers: [{name: app, image: "private:1"}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: second}
spec:
  selector: {matchLabels: {app: second}}
  template:
    metadata: {labels: {app: second}}
    spec: {serviceAccountName: puller, containers: [{name: app, image: "private:2"}]}
---
apiVersion: v1
kind: Pod
metadata: {name: waiting}
spec: {containers: [{name: app, image: "private:3"}]}
`

func TestImagePullUsesServiceAccountSecrets(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"pods.yaml": privatePods})
	for _, image := range []string{"private:1", "private:2", "private:3"} {
		s.host.SetPrivate(image, "registry")
	}
	running, _ := s.startUp(t)
	until(t, running, "only the Pods whose account has the Secret run", func(r state.Reader) bool {
		waiting, ok := state.Get[*corev1.Pod](r, state.Key{Namespace: "default", Name: "waiting"})
		return ok && servertest.ReadyCount(r) == 2 && strings.Contains(fmt.Sprint(waiting.Status), "unauthorized")
	})
	const account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}, " +
		"imagePullSecrets: [{name: registry}]}"
	s.commit(t, map[string]string{"account.yaml": account})
	until(t, running, "the waiting Pod has the Secret for its next attempt", func(r state.Reader) bool {
		waiting, _ := state.Get[*corev1.Pod](r, state.Key{Namespace: "default", Name: "waiting"})
		return len(waiting.Spec.ImagePullSecrets) == 1
	})
}
