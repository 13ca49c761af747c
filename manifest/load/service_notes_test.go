package load_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// serviceAndPods needs a selector, the Service's ports, and fields of a container.
const serviceAndPods = `{apiVersion: v1, kind: Service, metadata: {name: site}, spec: {
  selector: {%s},
  ports: [%s]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db, labels: {app: db}}, spec: {containers: [{name: c, image: 'c:1'}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: c, image: 'c:1', %s}]}}}}
`

func TestSelectorThatMatchesNoWorkloadHasANote(t *testing.T) {
	for selector, want := range map[string][]string{
		"app: web":                       nil,
		"app: db":                        nil,
		"":                               nil,
		"app: web, pod-template-hash: a": nil,
		"app: wbe":                       {"a.yaml:2: … the nearest is Deployment default/web, with app=web"},
		"app: web, tier: front":          {"Deployment default/web, with no label tier"},
		"app: something":                 {"matches no workload"},
	} {
		loadtest.OneFile([]string{fmt.Sprintf(serviceAndPods, selector, "{port: 80}", "")}, want...).Check(t)
	}
}

func TestUndeclaredTargetPortHasANote(t *testing.T) {
	const (
		listed = "ports: [{name: http, containerPort: 8080}]"
		probed = "readinessProbe: {tcpSocket: {port: 81}}"
	)
	for _, tc := range []struct {
		ports, container string
		want             []string
	}{
		{"{port: 80, targetPort: 8080}", listed, nil},
		{"{port: 80, targetPort: http}", listed, nil},
		{"{port: 81}", listed + ", " + probed, nil},
		{"{port: 80}", listed + "}, {name: proxy, image: 'c:1'", nil},
		{"{name: a, port: 80, targetPort: http}, {name: metrics, port: 9090}", listed, nil},
		{"{port: 80, targetPort: 8000}", listed, []string{"a.yaml:3: … port 8000, which Deployment … it has 8080"}},
		{"{port: 80}", probed, []string{"a.yaml:3: … port 80, … it has 81"}},
		{"{port: 80, targetPort: http}", "", []string{"port http, which Deployment default/web does not declare"}},
	} {
		loadtest.OneFile([]string{fmt.Sprintf(serviceAndPods, "app: web", tc.ports, tc.container)}, tc.want...).Check(t)
	}
}

func TestP11ServiceNotesIgnoreEncryptedValues(t *testing.T) {
	for field, selector := range map[string]string{"selector": "app: wbe", "labels": "app: wbe", "port": "app: web"} {
		text := fmt.Appendf(nil, serviceAndPods, selector, "{port: 80}", "readinessProbe: {grpc: {port: 81}}")
		objects, checks, err := new(load.Loader).Resolve(t.Context(), load.Files(map[string][]byte{"a.yaml": text}, ""))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range objects.All {
			d.Encrypted = []object.EncryptedField{{Path: []string{"spec", field}}}
		}
		c := &manifest.Compilation{Objects: objects}
		for _, check := range checks {
			check(c)
		}
		if len(c.Notes) > 0 {
			t.Errorf("%s is encrypted, but there are notes: %v", field, c.Notes)
		}
	}
}
