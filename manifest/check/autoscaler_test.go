package check_test

import (
	"fmt"
	"testing"

	autoscalingv2 "k8s.io/api/autoscaling/v2"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestAutoscalersOfOneWorkloadAreNoted(t *testing.T) {
	var l load.Loader
	set, problems, err := l.Load(t.Context(),
		load.Files(loadtest.ReadArchive(t, "../load/testdata/corpus/185-autoscalers.txtar").Files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	const want = "[a.yaml:22:59: HorizontalPodAutoscaler default/queue: spec.scaleTargetRef.name: " +
		"Deployment default/web is also scaled by HorizontalPodAutoscaler default/web at a.yaml:10: " +
		"the higher replica count wins; check the name, or merge the two autoscalers]"
	if got := fmt.Sprint(set.Notes); got != want {
		t.Errorf("notes:\n got %s\nwant %s", got, want)
	}
}

func TestP9AutoscalerKeepsOneReplicaInsteadOfNone(t *testing.T) {
	const manifests = `apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  minReplicas: 0
  maxReplicas: %d
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  metrics: [{type: External, external: {metric: {name: up}, target: {type: Value, value: "1"}}}]
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: a}]}}}}
`
	files := map[string]string{"a.yaml": fmt.Sprintf(manifests, 1)}
	loadtest.NoteCase{Files: files, Want: []string{"a.yaml:5 … one Pod keeps running"}}.Check(t)
	set, _ := loadtest.Load(t, files)
	for _, o := range set.Objects {
		if a, ok := o.Object.(*autoscalingv2.HorizontalPodAutoscaler); ok && *a.Spec.MinReplicas != 1 {
			t.Errorf("minReplicas is %d", *a.Spec.MinReplicas)
		}
	}
	_, problems := loadtest.Load(t, map[string]string{"a.yaml": fmt.Sprintf(manifests, 2)})
	if len(problems) != 1 {
		t.Errorf("problems are %q, want one that asks for Prometheus", problems)
	}
}
