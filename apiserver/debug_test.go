package apiserver_test

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func denyBannedImage(
	_ context.Context, _ auth.Identity, _ *corev1.Pod, c corev1.EphemeralContainer,
) (denials, warnings []string, err error) {
	if c.Image == "banned" {
		denials = []string{"the image is banned"}
	}
	return denials, nil, nil
}

func TestDebugRejectsUnsupportedContainers(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	const valid = `"name":"d","image":"tools:1"`
	const divisor = `{"resourceFieldRef":{"divisor":"1e-999999999"}}`
	for container, want := range map[string]string{
		valid + `,"resources":{"limits":{"cpu":"1e-999999999"}}`:            "it may set only",
		valid + `,"Resources":{"requests":{"cpu":1e-999999999}}`:            "it may set only",
		valid + `,"env":[{"name":"A","valueFrom":` + divisor + `}]`:         "it may set only",
		valid + `,"securityContext":{"privileged":true}`:                    "than the Pod has (privileged)",
		valid + `,"securityContext":{"capabilities":{"add":["NET_ADMIN"]}}`: "(capability NET_ADMIN)",
		valid + `,"envFrom":[{"secretRef":{"name":"db"}}]`:                  "it may set only",
		valid + `,"volumeMounts":[{"name":"data","mountPath":"/data"}]`:     "it may set only",
		valid + `,"targetContainerName":"nope"`:                             "does not exist in the Pod",
		valid + `}],"containers":[{"name":"main","image":"app:2"`:           "adds one ephemeral container",
		`"name":"main","image":"tools:1"`:                                   "already has a container",
		`"name":"d","image":"banned"`:                                       "the image is banned",
		`"name":"../d","image":"tools:1"`:                                   "its name must",
	} {
		patch := `{"spec":{"ephemeralContainers":[{` + container + `}]}}`
		code, body := c.do("viewer", http.MethodPatch, shellPath+"/ephemeralcontainers", patch,
			"Content-Type", "application/strategic-merge-patch+json")
		if code == http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s, want %q", container, code, body, want)
		}
	}
}

func TestDebugDoesNotReplaceANamedUserWithRoot(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	statetest.Update(t, c.store, func(tx *state.Txn) {
		state.Edit(tx, state.Key{Namespace: "default", Name: "web"}, func(pod *corev1.Pod) {
			pod.Annotations = map[string]string{pod.Spec.Containers[0].Name + ".docker.mainstay.dev/user": "app"}
		})
	})
	for security, want := range map[string]string{`"runAsUser":0`: "requires the escalate verb", ``: "65534"} {
		patch := `{"spec":{"ephemeralContainers":[{"name":"d` + strconv.Itoa(len(security)) +
			`","image":"tools:1","securityContext":{` + security + `}}]}}`
		code, body := c.do("viewer", http.MethodPatch, shellPath+"/ephemeralcontainers", patch,
			"Content-Type", "application/strategic-merge-patch+json")
		if !strings.Contains(body, want) {
			t.Errorf("%s: %d %s, want %q", security, code, body, want)
		}
	}
}
