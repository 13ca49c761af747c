package api_test

import (
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

func TestKubectlDebug(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	before := c.await("runs", object.PodReady).Status.ContainerStatuses[0]
	stdout, stderr, code := c.typed("ls\n",
		"debug", "-i", "web", "--image=tools:1", "--target=main", "-c=shell", "--profile=general")
	if !strings.HasSuffix(stdout, "ls\n") || code != 0 || !strings.Contains(stderr, "runs without SYS_PTRACE") {
		t.Fatalf("code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
	after := c.await("has no running debug container", func(p *corev1.Pod) bool {
		return p.Status.EphemeralContainerStatuses[0].State.Terminated != nil
	})
	if now := after.Status.ContainerStatuses[0]; now.ContainerID != before.ContainerID || !now.Ready {
		t.Errorf("the Pod's own container is now %+v", now)
	}
	if !strings.Contains(after.Status.Message, "debug by ada") {
		t.Errorf("the Pod's message is %q", after.Status.Message)
	}
	c.must("debug", "web", "--image=tools:1", "-c=once", "--", "echo", "seen")
	c.await("has run a second one", func(p *corev1.Pod) bool {
		all := p.Status.EphemeralContainerStatuses
		return len(all) == 2 && all[1].State.Terminated != nil
	})
	if got := c.must("logs", "web", "-c=once"); got != "seen\n" {
		t.Errorf("log of the debug container = %q", got)
	}
	for _, args := range [][]string{{"debug", "web", "--copy-to=other"}, {"debug", "node/n1"}} {
		if _, stderr, _ := c.run(append(args, "--image=tools:1")...); !strings.Contains(stderr, "would create a Pod") {
			t.Errorf("kubectl %v: %s", args, stderr)
		}
	}
}

func TestDebugContainersThatAreRefused(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	const valid = `"name":"d","image":"tools:1"`
	const divisor = `{"resourceFieldRef":{"divisor":"1e-999999999"}}`
	for container, want := range map[string]string{
		valid + `,"resources":{"limits":{"cpu":"1e-999999999"}}`:            "it may set only",
		valid + `,"Resources":{"requests":{"cpu":1e-999999999}}`:            "it may set only",
		valid + `,"env":[{"name":"A","valueFrom":` + divisor + `}]`:         "it may set only",
		valid + `,"securityContext":{"privileged":true}`:                    "more than the Pod has (privileged)",
		valid + `,"securityContext":{"capabilities":{"add":["NET_ADMIN"]}}`: "(capability NET_ADMIN)",
		valid + `,"envFrom":[{"secretRef":{"name":"db"}}]`:                  "it may set only",
		valid + `,"volumeMounts":[{"name":"data","mountPath":"/data"}]`:     "it may set only",
		valid + `,"targetContainerName":"nope"`:                             "declares no container",
		valid + `}],"containers":[{"name":"main","image":"app:2"`:           "adds one ephemeral container",
		`"name":"main","image":"tools:1"`:                                   "already has a container",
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

func TestADebugContainerThatEndsDuringTheAttachShowsItsOutput(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	c.beforeAttach.Store(new(func() {
		p := c.await("has a debug container", func(p *corev1.Pod) bool {
			return len(p.Status.EphemeralContainerStatuses) > 0
		})
		c.engine.Kill(strings.TrimPrefix(p.Status.EphemeralContainerStatuses[0].ContainerID, "docker://"), 0)
	}))
	stdout, stderr, code := c.typed("", "debug", "-i", "web", "--image=tools:1", "-c=d", "--profile=baseline",
		"--", "sh", "-c", "echo hello; sleep 100000")
	if stdout != "hello\n" || code != 0 || !strings.Contains(stderr, "container d has ended") {
		t.Errorf("code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
}

func TestWhatDidNotStartSaysWhy(t *testing.T) {
	t.Parallel()
	c := startShellCluster(t)
	for _, tc := range []struct{ command, want, cause string }{
		{"exec web -- /nonexistent", `"/nonexistent" did not start`, "kubectl debug -it -n default web"},
		{"debug -i web -c=a --image=tolls:1", "debug container a did not start: ", "tolls:1"},
		{"logs web -c=a", "debug container a did not start: ", "tolls:1"},
		{"attach web -c=a", "debug container a did not start: ", "tolls:1"},
		{"debug -i web -c=b --image=tools:1 -- /nonexistent", "debug container b did not start: ", "no such file"},
	} {
		_, stderr, code := c.typed("", strings.Fields(tc.command)...)
		if _, why, _ := strings.Cut(stderr, tc.want); code == 0 || !strings.Contains(why, tc.cause) {
			t.Errorf("kubectl %s: code %d, %s", tc.command, code, stderr)
		}
	}
	// The status with the debug containers is newer than the exec.
	if p := c.await("runs", object.PodReady); p.Status.Message != "" {
		t.Errorf("after an exec that did not start, the Pod says %q", p.Status.Message)
	}
}
