package writes

import (
	"fmt"
	"strings"

	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// debugAdvice is for the forms of `kubectl debug` that create a Pod.
const debugAdvice = "`kubectl debug` with --copy-to or a node as its target would create a Pod. " +
	"Use `kubectl debug -it POD --image=IMAGE --target=CONTAINER` instead, or ssh to the node"

// message says where in Git to make the change that the client wanted.
func (write rejectedWrite) message() string {
	if write.command == "debug" {
		return adviceFor(write.view, nil) + "\n" + debugAdvice
	}
	if text := write.nodeAdvice(); text != "" {
		return text
	}
	return strings.TrimSuffix(adviceFor(write.view, write.obj)+"\n"+write.advice(), "\n")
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
