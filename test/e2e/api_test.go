//go:build integration

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

const proxyAndServices = `
{apiVersion: v1, kind: Service, metadata: {name: web},
 spec: {selector: {app: web}, trafficDistribution: PreferSameNode, ports: [{port: 80, targetPort: http}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: manual}, spec: {clusterIP: 10.96.0.77, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: PodTemplate, metadata: {name: idle}, template: {spec: {containers: [{name: c, image: none}]}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: edit},
 roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}, subjects: [{kind: User, name: viewer}]}
`

func TestAPIIsReadyWithoutManifestsAndProxiesToPods(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"README.md": "no manifests yet"})
	c.up(t)
	kubectl := binary(t, "k8s.io/kubernetes/cmd/kubectl")
	eventually(t, "the server is ready", func() error {
		_, err := c.run(kubectl, "get", "--raw", "/readyz")
		return err
	})
	first := c.commit(t, "web", map[string]string{
		"web.yaml":  deployment("web", "hello:1.0", 1),
		"more.yaml": proxyAndServices,
	})
	c.converge(t, first)
	web := c.pods(t)[0]
	c.awaitOutput(t, []string{kubectl, "get", "--raw", "/api/v1/namespaces/default/services/web/proxy/"}, web.Name)

	const endpoints = `{apiVersion: v1, kind: Endpoints, metadata: {name: manual},
 subsets: [{addresses: [{ip: %s}], ports: [{port: 8080}]}]}`
	c.commit(t, "a rollout that cannot start", map[string]string{
		"web.yaml":       strings.Replace(deployment("web", "hello:1.0", 1), "/healthz", "/missing", 1),
		"endpoints.yaml": fmt.Sprintf(endpoints, web.IP),
	})
	eventually(t, "the declared Endpoints get traffic", func() error {
		_, err := c.run(binary(t, "github.com/mainstay-cluster/mainstay/test/e2e/get"), "http://10.96.0.77/healthz")
		return err
	})
	if got := c.mainstay(t, "describe", "pod", web.Name); !strings.Contains(got, "commit "+first[:7]) {
		t.Errorf("the old Pod does not name commit %s:\n%s", first, got)
	}
}
