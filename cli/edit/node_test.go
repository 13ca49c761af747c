package edit

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestNodeEdits(t *testing.T) {
	const n2 = "apiVersion: v1\nkind: Node\nmetadata:\n  name: n2 # in the attic\n"
	const drained = "spec:\n  unschedulable: true\n  taints:\n    - key: drain\n      effect: NoExecute\n"
	const flow = "{apiVersion: v1, kind: Node, metadata: {name: n2}, spec: "
	for name, tc := range map[string]struct {
		change func(*corev1.NodeSpec)
		files  files
		err    string
	}{
		"drain":       {change: Drain, files: files{"nodes.yaml": n2 + "«→" + drained + "»"}},
		"drain again": {change: Drain, files: files{"nodes.yaml": n2 + drained}},
		"uncordon":    {change: Uncordon, files: files{"nodes.yaml": n2 + "«" + drained + "→»"}},
		"abandon": {change: Abandon, files: files{
			"nodes.yaml": n2 + drained + "«→    - key: node.kubernetes.io/out-of-service\n      effect: NoExecute\n»",
		}},
		"flow style": {change: Uncordon, files: files{"nodes.yaml": flow + "{«unschedulable: true→»}}\n"}},
		"undeclared, in a kustomization": {change: Drain, files: files{
			"kustomization.yaml": "resources:\n- n1.yaml\n«→- node-n2.yaml\n»",
			"n1.yaml":            "{apiVersion: v1, kind: Node, metadata: {name: n1}}\n",
		}},
		"overridden by a patch": {change: Uncordon, err: "To do it by hand", files: files{
			"kustomization.yaml": "resources: [n2.yaml]\npatches: [{path: patch.yaml}]\n",
			"n2.yaml":            n2,
			"patch.yaml":         n2 + drained,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			tc.files.check(t, "", func(e *Editor) error {
				_, err := e.EditNode(t.Context(), "n2", tc.change)
				return err
			}, tc.err)
		})
	}
}
