package cli

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// checkGolden runs commands that succeed, and compares what each prints with the golden file of that name.
func (c *testCluster) checkGolden(t *testing.T, commands map[string]string) {
	t.Helper()
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			got := c.run(t, strings.Fields(command)...)
			if got.code != 0 || got.err != "" {
				t.Fatalf("code %d, stderr %q", got.code, got.err)
			}
			golden(t, name, got.out)
		})
	}
}

func TestGet(t *testing.T) {
	labelled := clitest.ReadyPod("default", "web-2")
	labelled.Labels = map[string]string{"app": "web"}
	service := &corev1.Service{
		ObjectMeta: clitest.Meta("default", "web"),
		Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeClusterIP, ClusterIPs: []string{"10.96.0.7"}},
	}
	c := startCluster(t,
		clitest.Node("n1"),
		service,
		clitest.Deployment("web", 2, 1),
		clitest.ReplicaSet("web-abc"),
		clitest.ReadyPod("default", "web-1"),
		labelled,
		clitest.ReadyPod("other", "db-1"),
	)
	c.checkGolden(t, map[string]string{
		"get-pods":      "get pods",
		"get-all":       "get all",
		"get-A":         "get po -A",
		"get-wide":      "get pods web-1 -o wide",
		"get-labels":    "get pod -l app=web --show-labels",
		"get-name":      "get deploy,pods -o name",
		"get-slashed":   "get pod/web-1 pod/web-2 deploy/web",
		"get-namespace": "get pods -n other",
	})
}

func TestGetNodes(t *testing.T) {
	n1 := clitest.Node("n1")
	n1.Spec.PodCIDR = "10.244.0.0/24"
	n1.Spec.Taints = []corev1.Taint{
		{Key: "gpu", Value: "yes", Effect: corev1.TaintEffectNoSchedule},
		{Key: "a", Effect: corev1.TaintEffectNoExecute},
	}
	notJoined := &corev1.Node{ObjectMeta: clitest.Meta("", "n2")}
	notJoined.Spec.Taints = []corev1.Taint{{Key: "repair", Effect: corev1.TaintEffectNoExecute}}
	pod := func(name, node string, phase corev1.PodPhase) *corev1.Pod {
		p := clitest.ReadyPod("default", name)
		p.Spec.NodeName = node
		p.Status.Phase = phase
		return p
	}
	c := startCluster(t,
		n1,
		notJoined,
		clitest.Node("n3"),
		pod("a", "n1", corev1.PodRunning),
		pod("b", "n1", corev1.PodPending),
		pod("ended", "n1", corev1.PodSucceeded),
		pod("c", "n3", corev1.PodRunning),
		pod("waits", "", corev1.PodPending),
	)
	c.checkGolden(t, map[string]string{
		"get-nodes":      "get nodes",
		"get-nodes-wide": "get node n1 n2 -o wide",
		"get-nodes-name": "get nodes -o name",
	})
}

func TestGetJSONMatchesKubectl(t *testing.T) {
	c := startCluster(t, clitest.ReadyPod("default", "web-1"))
	var single struct{ Kind, APIVersion string }
	var many struct {
		Kind  string
		Items []struct{ Kind, APIVersion string }
	}
	for command, into := range map[string]any{
		"get pod web-1 -o json": &single,
		"get pods -o json":      &many,
	} {
		got := c.run(t, strings.Fields(command)...)
		if err := json.Unmarshal([]byte(got.out), into); err != nil || got.code != 0 {
			t.Fatalf("%s: code %d, %v: %s", command, got.code, err, got.err)
		}
	}
	if single.Kind != "Pod" || many.Kind != "List" || len(many.Items) != 1 || many.Items[0].APIVersion != "v1" {
		t.Errorf("single %+v, list %+v", single, many)
	}
}

func TestGetSuggestsOtherNamespaces(t *testing.T) {
	c := startCluster(t,
		&corev1.Namespace{ObjectMeta: clitest.Meta("", "quiet")},
		clitest.ReadyPod("default", "web-1"),
		clitest.Event("e1", "web-1", corev1.EventTypeNormal, time.Minute),
	)
	const (
		elsewhere = "; use -A to see those in other namespaces\n"
		inDefault = "pod \"web-1\" not found in namespace quiet; did you mean -n default?\n"
	)
	c.check(t, map[string]outcome{
		"get pods,deploy -n quiet":       {0, "", "No resources found in quiet namespace" + elsewhere},
		"get pods -n quiet -l app=db":    {0, "", "No resources found in quiet namespace.\n"},
		"get deploy":                     {0, "", "No resources found in default namespace.\n"},
		"get deploy -A":                  {0, "", "No resources found.\n"},
		"get pod web-1 -n quiet":         {1, "", inDefault},
		"describe pod web-1 -n quiet":    {1, "", inDefault},
		"logs web-1 -n quiet":            {1, "", inDefault},
		"events -n quiet":                {0, "", "No events in quiet namespace" + elsewhere},
		"events -n quiet --for po/web-1": {0, "", "No events for po/web-1 in quiet namespace" + elsewhere},
		"events -n quiet --for po/db":    {0, "", "No events for po/db in quiet namespace.\n"},
	})
}

func TestGetNotFound(t *testing.T) {
	c := startCluster(t, clitest.ReadyPod("default", "web-1"))
	const (
		noNamespace = "namespace \"nope\" not found\n"
		noPod       = "pod \"x\" not found in namespace default\n"
	)
	c.check(t, map[string]outcome{
		"get pods -n nope":      {1, "", noNamespace},
		"events -n nope":        {1, "", noNamespace},
		"describe pods -n nope": {1, "", noNamespace},
		"get pod x":             {1, "", noPod},
		"get pod x -o yaml":     {1, "", noPod},
		"get node x":            {1, "", "node \"x\" not found\n"},
	})
	got := c.run(t, "get", "pod", "web-1", "x")
	if got.code != 1 || got.err != noPod || !strings.Contains(got.out, "web-1") {
		t.Errorf("one of two exists: %+v", got)
	}
}

func TestGetSuggestsWorkloadForMissingPod(t *testing.T) {
	c := startCluster(t, clitest.Deployment("web", 1, 1), clitest.ReplicaSet("db"))
	c.check(t, map[string]outcome{
		"get pod web": {1, "", "pod \"web\" not found in namespace default; did you mean deployment/web?\n"},
		"logs db":     {1, "", "replicaset \"db\" has no Pods\n"},
		"get svc web": {1, "", "service \"web\" not found in namespace default\n"},
	})
}

func TestUsageErrors(t *testing.T) {
	c := startCluster(t)
	c.check(t, map[string]outcome{
		"get":                     {2, "", "error: specify a kind: namespaces (ns)"},
		"get foo":                 {2, "", "error: unknown kind \"foo\". Available kinds: namespaces (ns)"},
		"get deplyoments":         {2, "", "error: unknown kind \"deplyoments\"; did you mean deployments?\n"},
		"get pod -o xml":          {2, "", "the supported formats are json, yaml, wide, name"},
		"get pod -l a=b=c":        {2, "", "error: --selector"},
		"get pod x -l a=b":        {2, "", "names cannot be combined with a selector"},
		"get pod --bogus":         {2, "", "See `mainstay get --help`"},
		"statsu -o json":          {2, "", "error: unknown command \"statsu\"; did you mean status?\n"},
		"xyzzy":                   {2, "", "error: unknown command \"xyzzy\"; see `mainstay --help`\n"},
		"history foo":             {2, "", "error: \"foo\" must be KIND/NAME, such as deployment/web, or a name"},
		"history --limit few":     {2, "", "error: --limit must be an integer\n"},
		"history --limit -1":      {2, "", "error: --limit cannot be negative; 0 means no limit\n"},
		"wait HEAD":               {2, "", "accepts no arguments; did you mean to put --commit before the argument?\n"},
		"wait --commit 1234567 x": {2, "", "accepts no arguments\n"},
		"wait --timeout -3s":      {2, "", "error: --timeout cannot be negative; 0 means no limit\n"},
		"logs web-1 --since 10x": {2, "", "error: --since must be a duration in days, hours or minutes, " +
			"such as 30d, 1d12h or 90m\n"},
	})
}

func TestGetWatchPrintsARowPerChange(t *testing.T) {
	c := startCluster(t, clitest.ReadyPod("default", "web-1"))
	ctx, cancel := context.WithCancel(t.Context())
	out := &lineRecorder{wanted: 3, done: cancel}
	out.each = func(n int) {
		if n == 2 { // the header and web-1 are printed, so the watch begins
			statetest.Put(t, c.store, clitest.ReadyPod("default", "web-2-with-a-longer-name"))
		}
	}
	root := testRoot(out, out)
	code := command.Execute(ctx, root, []string{"get", "pods", "-w", "--kubeconfig", c.kubeconfig})
	if code != command.ExitInterrupt {
		t.Errorf("code %d, want %d", code, command.ExitInterrupt)
	}
	if got := out.text(); len(got) != 3 || !strings.HasPrefix(got[2], "web-2-with-a-longer-name   1/1") {
		t.Errorf("lines:\n%s", strings.Join(got, "\n"))
	}
}

func TestGetWatchOfOneObjectSeesItsDeletion(t *testing.T) {
	c := startCluster(t, clitest.ReadyPod("default", "web-1"), clitest.ReadyPod("default", "web-2"))
	ctx, cancel := context.WithCancel(t.Context())
	out := &lineRecorder{wanted: 3, done: cancel}
	out.each = func(n int) {
		if n != 2 {
			return
		}
		statetest.Update(t, c.store, func(tx *state.Txn) {
			for pod := range state.List[*corev1.Pod](tx, "default") {
				tx.Delete(pod)
			}
		})
	}
	root := testRoot(out, out)
	command.Execute(ctx, root, []string{"get", "pod", "web-2", "-w", "--kubeconfig", c.kubeconfig})
	if got := out.text(); len(got) != 3 || !strings.HasPrefix(got[2], "web-2") {
		t.Errorf("lines:\n%s", strings.Join(got, "\n"))
	}
}

func TestRevisionsAreFoundByAnyUniqueAbbreviation(t *testing.T) {
	c := startCluster(t,
		clitest.Revision(commit1, 1, object.RevisionConverged),
		clitest.Revision("1111999"+commit2[7:], 2, object.RevisionActive),
	)
	for _, command := range []string{"get", "describe"} {
		for _, name := range []string{commit1, commit1[:12], "11111"} {
			got := c.run(t, command, "revision", name)
			if got.code != 0 || !strings.Contains(got.out, commit1[:12]) {
				t.Errorf("%s %s: code %d: %s%s", command, name, got.code, got.out, got.err)
			}
		}
		for _, name := range []string{"1111", "abcdef"} { // the first matches both, the second neither
			if got := c.run(t, command, "revision", name); got.code != 1 {
				t.Errorf("%s %s: code %d, want 1: %s%s", command, name, got.code, got.out, got.err)
			}
		}
	}
}
