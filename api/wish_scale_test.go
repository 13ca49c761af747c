package api_test

import (
	"strings"
	"testing"
)

func TestScalingAnAutoscaledWorkloadNamesTheBounds(t *testing.T) {
	const scaler = `apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: load}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, minReplicas: 2, maxReplicas: 9}`
	plain := strings.Replace(declaredWeb, "envFrom: [{secretRef: {name: db}}]", "resources: {requests: {cpu: 1}}", 1)
	s := serveCommit(t, map[string][]byte{
		"web.yaml":   []byte(strings.Replace(plain, "  replicas: 2\n", "", 1)),
		"other.yaml": []byte(strings.ReplaceAll(plain, "web", "other")),
		"hpa.yaml":   []byte(scaler),
	}, readerOf("apps", "deployments"))
	const bounds = "HorizontalPodAutoscaler load sets the replicas. There, change minReplicas (2) or maxReplicas (9)"

	_, stderr, _ := s.run("scale", "deploy/web", "--replicas=5")
	if !strings.Contains(stderr, "edit hpa.yaml (line 1)") || !strings.HasSuffix(stderr, bounds+"\n") {
		t.Errorf("kubectl scale: %s", stderr)
	}
	const five, labelled = `{"spec":{"replicas":5}}`, `{"spec":{"replicas":5},"metadata":{"labels":{"a":"b"}}}`
	for name, tc := range map[string]struct{ user, path, patch, has, lacks string }{
		"with other changes": {"viewer", webPath, labelled, `write a: "b"`, "write replicas"},
		"another workload":   {"viewer", strings.Replace(webPath, "web", "other", 1), five, "replicas: 5", "hpa.yaml"},
		"P14":                {"bob", webPath + "/scale", five, "replicas: 5", "Autoscaler"},
	} {
		got := s.refused(tc.user, "PATCH", tc.path, tc.patch).Message
		if !strings.Contains(got, tc.has) || strings.Contains(got, tc.lacks) {
			t.Errorf("%s: %s\nwant %q and not %q", name, got, tc.has, tc.lacks)
		}
	}
}
