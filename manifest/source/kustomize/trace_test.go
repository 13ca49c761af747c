package kustomize_test

import (
	"fmt"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestTracePointsToOverlayEntry(t *testing.T) {
	const image = "spec.template.spec.containers[0].image"
	const digest = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	manifest := func(name string) string {
		return "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: " + name + "}\nspec:\n  replicas: 1\n" +
			"  selector: {matchLabels: {app: " + name + "}}\n  template:\n" +
			"    metadata: {labels: {app: " + name + "}}\n" +
			"    spec: {containers: [{name: c, image: '" + name + ":1'}]}\n"
	}
	for name, tc := range map[string]struct{ overlay, field, want string }{
		"a digest": {"images:\n- {name: web, digest: '" + digest + "'}", image, "prod/kustomization.yaml:4"},
		"a registry with a port": {
			"images:\n- {name: web, newName: 'example.com:5000/web'}", image, "prod/kustomization.yaml:4",
		},
		"the same count for two": {
			"replicas:\n- {name: db, count: 3}\n- {name: web, count: 3}", "spec.replicas", "prod/kustomization.yaml:5",
		},
		"a patch for the name that the base gives": {
			"patches:\n- target: {name: b-web}\n  patch: '- {op: replace, path: /spec/replicas, value: 3}'",
			"spec.replicas", "prod/kustomization.yaml:5",
		},
	} {
		t.Run(name, func(t *testing.T) {
			set, problems := loadtest.Load(t, map[string]string{
				"base/kustomization.yaml": "resources: [web.yaml, db.yaml]\nnamePrefix: b-\n",
				"base/web.yaml":           manifest("web"),
				"base/db.yaml":            manifest("db"),
				"prod/kustomization.yaml": "resources: [../base]\nnamePrefix: p-\n" + tc.overlay + "\n",
			})
			got := ""
			for i := range set.Objects {
				if o := &set.Objects[i]; o.Object.GetName() == "p-b-web" {
					path, line, _ := o.Position(tc.field)
					got = fmt.Sprintf("%s:%d", path, line)
				}
			}
			if got != tc.want {
				t.Errorf("%s is at %s, want %s; problems: %v", tc.field, got, tc.want, problems)
			}
		})
	}
}
