package addon_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

const (
	verticalWorkload = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      initContainers: [{name: setup, image: web}]
      containers: [{name: app, image: web, resources: {requests: {cpu: 100m}}}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 3}
`
	verticalDefinition = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: verticalpodautoscalers.autoscaling.k8s.io
  annotations: {api-approved.kubernetes.io: "https://github.com/kubernetes/kubernetes/pull/63797"}
spec:
  group: autoscaling.k8s.io
  scope: Namespaced
  names: {kind: VerticalPodAutoscaler, plural: verticalpodautoscalers}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object,
      x-kubernetes-preserve-unknown-fields: true}}}
`
	memoryOnly = `resourcePolicy: {containerPolicies: [{containerName: "*", controlledResources: [memory]}]}`
)

func verticalManifest(name, target, fields string) string {
	return fmt.Sprintf(`apiVersion: autoscaling.k8s.io/v1
kind: VerticalPodAutoscaler
metadata: {name: %s}
spec:
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: %s}
  %s
---
`, name, target, fields)
}

func TestP9VerticalAutoscalerIsAppliedOrReported(t *testing.T) {
	policy := func(fields string) string {
		return verticalManifest("a", "web", `resourcePolicy: {containerPolicies: [{`+fields+`}]}
  updatePolicy: {updateMode: "Off"}`)
	}
	for name, tc := range map[string]struct{ manifest, at, want string }{
		"another resource than the HPA": {manifest: verticalManifest("a", "web", memoryOnly)},
		"only recommends":               {manifest: policy(`containerName: proxy, mode: "Off"`)},
		"the HPA's resource": {verticalManifest("a", "web", ""), "5:54",
			"HorizontalPodAutoscaler default/web at web.yaml:12 also scales Deployment default/web by its cpu"},
		"two for one workload": {verticalManifest("a", "web", memoryOnly) + verticalManifest("b", "web", memoryOnly),
			"12:54", "is also resized by VerticalPodAutoscaler default/a"},
		"no workload":    {verticalManifest("a", "gone", ""), "5:54", "Deployment default/gone is not declared"},
		"no container":   {policy("containerName: ap"), "6:", `has no container "ap"`},
		"init container": {policy("containerName: setup"), "6:", "which are not scaled"},
		"crossed bounds": {policy("containerName: app, minAllowed: {cpu: 2}, maxAllowed: {cpu: 1}"), "6:",
			"minAllowed"},
		"a GPU": {policy("containerName: app, maxAllowed: {nvidia.com/gpu: 1}"), "6:", "only cpu and memory"},
		"a boost": {verticalManifest("a", "web", "startupBoost: {cpu: {type: Factor, factor: 2}}"), "6:",
			"set no CPU limit"},
		"another recommender": {verticalManifest("a", "web", "recommenders: [{name: mine}]"), "6:", "default"},
	} {
		for _, definition := range []string{"", verticalDefinition} {
			t.Run(fmt.Sprintf("%s, defined: %v", name, definition != ""), func(t *testing.T) {
				files := map[string][]byte{"a.yaml": []byte(tc.manifest + definition)}
				files["web.yaml"] = []byte(verticalWorkload)
				set, found, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
				if err != nil || len(found) > 0 && (tc.want == "" || definition != "") {
					t.Fatal(found, err)
				}
				if len(found) == 0 {
					found = set.Notes
					if isStored := hasCustomObject(set); isStored != (tc.want != "") {
						t.Errorf("only stored = %v", isStored)
					}
				} else if len(found) != 1 {
					t.Errorf("want one problem: %v", found)
				}
				got := fmt.Sprint(found)
				if tc.want == "" && len(found) > 0 || tc.want != "" && !strings.Contains(got, "a.yaml:"+tc.at) ||
					!strings.Contains(got, tc.want) {
					t.Errorf("got %s, want %q at %s", got, tc.want, tc.at)
				}
			})
		}
	}
}

func hasCustomObject(set load.Set) bool {
	for _, o := range set.Objects {
		if _, ok := o.Object.(*object.Custom); ok {
			return true
		}
	}
	return false
}
