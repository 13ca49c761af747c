package apiserver_test

import (
	"bytes"
	"io"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestExecAsAnotherUserStaysWithinThePodsPolicy(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	for _, tc := range []struct {
		declared corev1.PodSecurityContext
		query    string
		refusal  string
	}{
		{query: "runAs=postgres"},
		{query: "runAs=1000:1000&fresh=true"},
		{query: "runAs=-1", refusal: "must be a name or a number"},
		{query: "command=other", refusal: "cannot be combined"},
		{corev1.PodSecurityContext{RunAsNonRoot: new(true)}, "runAs=0", "has runAsNonRoot"},
		{corev1.PodSecurityContext{RunAsNonRoot: new(true)}, "runAs=toor&fresh=true", "has runAsNonRoot"},
		{corev1.PodSecurityContext{RunAsUser: new(int64(1000))}, "runAs=0", "requires the escalate verb"},
		{corev1.PodSecurityContext{RunAsUser: new(int64(1000))}, "runAs=1000", ""},
	} {
		statetest.Update(t, c.store, func(tx *state.Txn) {
			key := state.Key{Namespace: "default", Name: "web"}
			state.Edit(tx, key, func(pod *corev1.Pod) { pod.Spec.SecurityContext = &tc.declared })
		})
		var out bytes.Buffer
		streams := remotecommand.StreamOptions{Stdout: &out}
		err := c.stream(t.Context(), "SPDY", "run=echo&run=hello&"+tc.query, streams)
		switch {
		case tc.refusal == "" && (err != nil || out.String() != "hello\n"):
			t.Errorf("%s: got %q, %v", tc.query, &out, err)
		case tc.refusal != "" && (err == nil || !strings.Contains(err.Error(), tc.refusal)):
			t.Errorf("%s: got %v, want %q", tc.query, err, tc.refusal)
		}
	}
}

func TestExecCannotReplaceAUserThatIsDeclaredByName(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	statetest.Update(t, c.store, func(tx *state.Txn) {
		state.Edit(tx, state.Key{Namespace: "default", Name: "web"}, func(pod *corev1.Pod) {
			pod.Annotations = map[string]string{pod.Spec.Containers[0].Name + ".docker.mainstay.dev/user": "app"}
		})
	})
	for user, wantRefusal := range map[string]bool{"app": false, "root": true, "0&fresh=true": true, "app:0": true} {
		err := c.stream(t.Context(), "SPDY", "run=echo&runAs="+user, remotecommand.StreamOptions{Stdout: io.Discard})
		isRefused := err != nil && strings.Contains(err.Error(), "requires the escalate verb")
		if isRefused != wantRefusal {
			t.Errorf("%s: error = %v", user, err)
		}
	}
}
