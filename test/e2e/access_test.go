//go:build integration

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const configReader = `
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: config},
 rules: [{apiGroups: [""], resources: [configmaps], verbs: [get, list]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: config},
 roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: config}, subjects: [{kind: User, name: ada}]}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}
`

func TestAPIOnlyReadsAndPlanPredicts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 1), "roles.yaml": configReader})
	c.up(t)
	c.converge(t, c.head(t))
	kubectl, before := binary(t, "k8s.io/kubernetes/cmd/kubectl"), c.containers(t)
	pod := c.pods(t)[0].Name

	for _, write := range []string{"delete deployment web", "scale deployment web --replicas 2", "delete pod " + pod} {
		if _, err := c.run(kubectl, strings.Fields(write)...); err == nil || !strings.Contains(err.Error(), "Git") {
			t.Errorf("P1: kubectl %s: %v, want a refusal that points to Git", write, err)
		}
	}
	if diff := cmp.Diff(before, c.containers(t)); diff != "" {
		t.Errorf("P1: containers were touched:\n%s", diff)
	}

	ada := filepath.Join(c.host.Dir, "ada.kubeconfig")
	c.mainstay(t, "user", "create", "ada", "--data-dir", c.data, "--file", ada)
	c.mainstay(t, "get", "configmap", "settings", "--kubeconfig", ada)
	for _, read := range []string{"get pods", "describe deployment web", "logs " + pod, "blame deployment web"} {
		out, err := c.try(append(strings.Fields(read), "--kubeconfig", ada)...)
		if err == nil || !strings.Contains(err.Error(), "ada") || strings.Contains(out, "hello") {
			t.Errorf("P14: %s: %v, want a refusal for the user ada:\n%s", read, err, out)
		}
	}

	c.write(t, map[string]string{"web.yaml": deployment("web", "hello:1.0", 3)})
	plan, _ := c.try("plan", c.repo) // exits with 1, because something changes
	if err := findLine(plan, "Pods", "2 new", "1 kept"); err != nil {
		t.Errorf("P8: %v", err)
	}
	c.converge(t, c.commit(t, "three Pods", nil))
	c.awaitReadyPods(t, 3)
	c.mainstay(t, "get", "pod", pod)
}
