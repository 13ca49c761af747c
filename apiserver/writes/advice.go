package writes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// debugAdvice is for the forms of `kubectl debug` that create a Pod.
const debugAdvice = "`kubectl debug` with --copy-to or a node as its target would create a Pod. " +
	"Use `kubectl debug -it POD --image=IMAGE --target=CONTAINER` instead, or ssh to the node"

// rejectionMessage says where in Git to make the change that the client wanted. obj is nil if it does not exist.
func rejectionMessage(view *state.Snapshot, obj object.Object, write rejectedWrite) string {
	if write.command == "debug" {
		return adviceFor(view, nil) + "\n" + debugAdvice
	}
	if text := write.nodeAdvice(view, obj); text != "" {
		return text
	}
	t := provenance.Trace{}
	if obj != nil {
		t = provenance.TraceOf(view, obj)
	}
	message := adviceFor(view, obj)
	if extra := write.advice(obj, t); extra != "" {
		message += "\n" + extra
	}
	return message
}

// targetObject returns the object that a path names, or nil.
func targetObject(view *state.Snapshot, info request.Info) object.Object {
	kinds := slices.Concat(object.Kinds(), state.CustomKinds(view), []object.Kind{catalog.AutoscalerV1Kind})
	kind, ok := info.Kind(kinds)
	kind = catalog.StoredAs(kind)
	if !ok || info.Key.Name == "" || !state.HasKind(view, kind) {
		return nil
	}
	obj, _ := state.GetKind(view, kind, info.Key) // nil if there is none
	return obj
}

// adviceFor says where in Git to change obj. obj is nil if it does not exist.
func adviceFor(view *state.Snapshot, obj object.Object) string {
	if obj != nil {
		if t := provenance.TraceOf(view, obj); t.IsDeclared() {
			what := ""
			if last := t.Chain[len(t.Chain)-1]; len(t.Chain) > 1 {
				what = fmt.Sprintf(", which declares %s %s,", last.Kind, last.Name)
			}
			if part := composeview.PartOf(obj); part != nil {
				what = fmt.Sprintf(", which declares %s,", part)
			}
			return fmt.Sprintf("Mainstay is changed through Git: edit %s (line %d)%s on %s and push",
				t.CurrentPlace().Path, t.CurrentPlace().Line, what, branchOf(replica.Cluster(view)))
		}
	}
	return "Mainstay is changed through Git: edit " + manifestsLocation(view) + " and push"
}

// manifestsLocation says where the cluster's manifests are.
func manifestsLocation(view *state.Snapshot) string {
	cluster := replica.Cluster(view)
	where := "the manifests"
	if dir := strings.Trim(cluster.Status.Path, "./"); dir != "" {
		where += " under " + dir + "/"
	}
	where += " on " + branchOf(cluster)
	if cluster.Status.Repo != "" {
		where += " of " + cluster.Status.Repo
	}
	return where
}

func branchOf(c *object.Cluster) string {
	if c.Status.Branch == "" {
		return "the branch that Mainstay follows"
	}
	return "branch " + c.Status.Branch
}
