package cli

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestTop(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	node.Status.Allocatable = corev1.ResourceList{"cpu": resource.MustParse("2"), "memory": resource.MustParse("2Gi")}
	pod := func(name string) *corev1.Pod {
		p := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "n1"}}
		p.ObjectMeta = metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)}
		p.Labels = map[string]string{"app": name}
		return p
	}
	using := func(name string, millicores, mebibytes int64) usage.Container {
		return usage.Container{Name: name, Amount: usage.Amount{Millicores: millicores, Memory: mebibytes << 20}}
	}
	table := &usage.Table{}
	c := startWith(t, func(cfg *apiserver.Config) { cfg.Usage = table }, node, pod("db"), pod("web"))
	for command, want := range map[string]string{
		"top":                            "NAME CPU MEMORY db 40m 200Mi web 125m 32Mi",
		"top pods -A --sort-by cpu":      "NAMESPACE NAME CPU MEMORY default web 125m 32Mi default db 40m 200Mi",
		"top po -l app=web --containers": "NAME CONTAINER CPU MEMORY web app 120m 30Mi web proxy 5m 2Mi",
		"top nodes":                      "NAME CPU CPU% MEMORY MEMORY% n1 500m 25% 1024Mi 50%",
		"top pod db -o yaml":             "- memoryBytes: 209715200 millicores: 40 name: db namespace: default",
		"top pod gone":                   `no metrics available for pod "gone"`,
		"top -l app=none":                "No pods found",
		"top services":                   "error: `mainstay top` accepts pods or nodes",
		"top --sort-by age":              "error: --sort-by must be cpu or memory",
	} {
		table.Put(&usage.Report{Node: "n1", Total: &usage.Amount{Millicores: 500, Memory: 1 << 30}, Pods: []usage.Pod{
			{UID: "web", Containers: []usage.Container{using("app", 120, 30), using("proxy", 5, 2)}},
			{UID: "db", Containers: []usage.Container{using("app", 40, 200)}},
		}})
		r := c.run(t, strings.Fields(command)...)
		if got := strings.Join(strings.Fields(r.out+r.err), " "); !strings.HasPrefix(got, want) {
			t.Errorf("%s printed %q, want %q", command, got, want)
		}
	}
	if r := startCluster(t).run(t, "top"); !strings.Contains(r.err, "too old") {
		t.Errorf("with an old server: %s", r.err)
	}
}

func TestTopNamesComposeServices(t *testing.T) {
	table := &usage.Table{}
	c := startWith(t, func(cfg *apiserver.Config) { cfg.Usage = table }, clitest.Node("n1"))
	report := &usage.Report{Node: "n1"}
	for _, name := range []string{"db-7c9f-abcde", "web-5d8b-fghij", "web-5d8b-klmno"} {
		service, _, _ := strings.Cut(name, "-")
		pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: "n1"}}
		pod.ObjectMeta = metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)}
		pod.Labels = map[string]string{object.ComposeProjectLabel: "default", object.ComposeServiceLabel: service}
		statetest.Put(t, c.store, pod)
		stored, _ := state.Get[*corev1.Pod](c.store.View(), state.KeyOf(pod))
		used := usage.Pod{UID: string(stored.UID), Containers: []usage.Container{{Name: service}}}
		report.Pods = append(report.Pods, used)
	}
	table.Put(report)
	const want = "PROJECT SERVICE CPU MEMORY default db 0.0% 0MiB " +
		"default web-1 0.0% 0MiB default web-2 0.0% 0MiB"
	if got := strings.Join(strings.Fields(c.run(t, "top").out), " "); got != want {
		t.Errorf("top printed %q, want %q", got, want)
	}
}
