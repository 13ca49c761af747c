package preview

import (
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// unusableChecks returns the problem of a commit whose settings keep the cluster from reading spec.checks.
func unusableChecks(objects []load.Object, repo, message string) []object.Problem {
	if len(trailer.Values(trailer.SkipChecks, message)) > 0 {
		return nil
	}
	for i := range objects {
		cluster, ok := objects[i].Object.(*object.Cluster)
		if !ok || len(cluster.Spec.Checks) == 0 {
			continue
		}
		if err := forge.VerifyChecks(repo, ptr.Deref(cluster.Spec.Forge, object.ForgeSpec{})); err != nil {
			p := object.Problem{Code: object.CodeUnsupportedField}
			p.Message = "spec.checks cannot take effect: " + err.Error()
			p.Path, p.Line, p.Column = objects[i].Position("spec.checks")
			return []object.Problem{p}
		}
	}
	return nil
}
