package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

// twoPods starts a cluster with two Pods: web-1 has two containers and an init container, web-2 has one container. Each
// container has logged two lines.
func twoPods(t *testing.T) *testCluster {
	t.Helper()
	first := clitest.ReadyPod("default", "web-1")
	second := clitest.ReadyPod("default", "web-2")
	n := clitest.Node("n1")
	first.Spec.Containers = append(first.Spec.Containers, corev1.Container{Name: "sidecar"})
	first.Spec.InitContainers = []corev1.Container{{Name: "init"}}
	for _, pod := range []*corev1.Pod{first, second} {
		pod.Labels = map[string]string{"app": "web"}
		withoutStatus := pod.Spec.Containers[len(pod.Status.ContainerStatuses):]
		for _, c := range slices.Concat(pod.Spec.InitContainers, withoutStatus) {
			pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, corev1.ContainerStatus{
				Name:  c.Name,
				State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
			})
		}
	}
	n.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	c := startCluster(t, first, second, n)
	c.logLines = "one\ntwo\n"
	return c
}

func TestLogsOfSeveralContainers(t *testing.T) {
	c := twoPods(t)
	for args, prefixes := range map[string][]string{
		"web-1 --all-containers":      {"web-1/web: ", "web-1/sidecar: ", "web-1/init: "},
		"-l app=web":                  {"web-1/web: ", "web-2/web: "},
		"-l app=web --all-containers": {"web-1/web: ", "web-1/sidecar: ", "web-1/init: ", "web-2/web: "},
		"web-2 --all-containers":      {""}, // a single log needs no prefix
	} {
		t.Run(args, func(t *testing.T) {
			var want strings.Builder
			for _, prefix := range prefixes {
				want.WriteString(prefix + "one\n" + prefix + "two\n")
			}
			got := c.run(t, append([]string{"logs"}, strings.Fields(args)...)...)
			if diff := cmp.Diff(want.String(), got.out); got.code != 0 || diff != "" {
				t.Errorf("code %d, stderr %q\n%s", got.code, got.err, diff)
			}
		})
	}
}

func TestLogsFollowDoesNotSplitLines(t *testing.T) {
	c := twoPods(t)
	c.logLines = "one\ntwo"
	got := c.run(t, "logs", "-l", "app=web", "--all-containers", "-f")
	lines := strings.Split(strings.TrimSuffix(got.out, "\n"), "\n")
	slices.Sort(lines)
	want := []string{
		"web-1/init: one",
		"web-1/init: two",
		"web-1/sidecar: one",
		"web-1/sidecar: two",
		"web-1/web: one",
		"web-1/web: two",
		"web-2/web: one",
		"web-2/web: two",
	}
	if diff := cmp.Diff(want, lines); got.code != 0 || diff != "" {
		t.Errorf("code %d, stderr %q\n%s", got.code, got.err, diff)
	}
}

func TestLogsExplainsWhyItPrintsNothing(t *testing.T) {
	twoPods(t).check(t, map[string]outcome{
		"logs web-1 -l app=web":              {2, "", "a Pod cannot be combined with --selector"},
		"logs web-1 -c web --all-containers": {2, "", "--container cannot be combined with --all-containers"},
		"logs -l app=":                       {1, "", "no Pod in namespace default matches app="},
		"logs -l app=db":                     {1, "", "no Pod in namespace default matches app=db"},
		"logs -l a=b=c":                      {2, "", "--selector must be a label selector"},
		"logs -l app=web -c sidecar":         {1, "", `pod "web-2" has no container "sidecar"`},
	})
}

// Two Deployments may select the same labels, but each has its own Pods.
func TestLogsSelectsOnlyOwnedPods(t *testing.T) {
	pod := func(name, workload string) *corev1.Pod {
		p := clitest.Owned(clitest.ReadyPod("default", name), "ReplicaSet", "apps/v1", workload+"-5c7d",
			"uid-"+workload)
		p.Labels = map[string]string{"app": "redis", "pod-template-hash": "5c7d"}
		return p
	}
	follower, leader := clitest.Deployment("redis-follower", 1, 1), clitest.Deployment("redis-leader", 1, 1)
	follower.Spec.Selector.MatchLabels = map[string]string{"app": "redis"}
	leader.Spec.Selector.MatchLabels = map[string]string{"app": "redis"}
	c := startCluster(t, follower, leader, pod("f", "redis-follower"))
	want := "deployment \"redis-leader\" has no Pods\n"
	if got := c.run(t, "logs", "deploy/redis-leader"); got.code != 1 || got.err != want {
		t.Errorf("code %d, %q %q, want %q", got.code, got.out, got.err, want)
	}
	if got := c.run(t, "logs", "deploy/redis-follower"); strings.Contains(got.err, "has no Pods") {
		t.Errorf("its own Pod is not found: %q", got.err)
	}
}
