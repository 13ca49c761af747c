package check

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// checkOptionsAreScheduled reports a nodeName beside Docker options. Only the scheduler keeps a Pod from an older
// agent, which would ignore them.
func checkOptionsAreScheduled(c *manifest.Compilation) {
	for _, d := range c.All {
		if !dockeropts.HasDockerOptions(d.Kind.PodAnnotations(d.Object)) {
			continue
		}
		if spec, path := object.PodSpec(d.Object); spec.NodeName != "" {
			const text = "cannot be combined with Docker options, which an older agent would ignore: " +
				"write `nodeSelector: {%s: %s}` instead"
			c.Reject(d.FieldProblem(object.CodeConflict, path+".nodeName", text, corev1.LabelHostname, spec.NodeName))
		}
	}
}
