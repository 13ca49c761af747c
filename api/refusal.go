package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// remotes are the subresources that give access to a running Pod. Clients use GET for them, but they are not reads.
var remotes = []string{"exec", "attach", "portforward"}

func isRemote(sub string) bool { return slices.Contains(remotes, sub) }

// notARead returns the error for a request that is not a read. It says where in Git to make the change.
func (a *API) notARead(r *http.Request, id Identity) error {
	view := a.Store.View()
	at, ok := parsePath(r.URL.Path)
	if !ok {
		return methodNotAllowed(adviceFor(view, nil))
	}
	obj, w := a.visibleSubject(r, view, at), wishOf(r, at)
	message := refusal(view, obj, w)
	if obj != nil && w.patch.Spec.Replicas != nil {
		message = cmp.Or(scaleRefusal(view, obj, w, a.autoscalersOf(r, view, obj)), message)
	}
	a.Log.Info("write refused", "user", id.Name, "method", r.Method, "path", r.URL.Path)
	err := methodNotAllowed(message)
	err.ErrStatus.Details = &metav1.StatusDetails{Group: at.group, Kind: at.resource, Name: at.key.Name}
	return err
}

// debugAdvice is for the forms of `kubectl debug` that create a Pod.
const debugAdvice = "`kubectl debug` with --copy-to or for a node would create a Pod. " +
	"Use `kubectl debug -it POD --image=IMAGE --target=CONTAINER` instead, or ssh for a node"

// refusal says where in Git to make the change that the client wanted. obj is nil if it does not exist.
func refusal(view *state.Snapshot, obj object.Object, w wish) string {
	if w.command == "debug" {
		return adviceFor(view, nil) + "\n" + debugAdvice
	}
	if text := w.nodeAdvice(view, obj); text != "" {
		return text
	}
	t := Trace{}
	if obj != nil {
		t = traceOf(view, obj)
	}
	message := adviceFor(view, obj)
	if more := w.advice(obj, t); more != "" {
		message += "\n" + more
	}
	return message
}

func methodNotAllowed(message string) *apierrors.StatusError {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status:  metav1.StatusFailure,
		Code:    http.StatusMethodNotAllowed,
		Reason:  metav1.StatusReasonMethodNotAllowed,
		Message: message,
	}}
}

// subject returns the object that a path names, or nil.
func subject(view *state.Snapshot, at place) object.Object {
	kind, ok := at.kind(slices.Concat(object.Kinds(), state.CustomKinds(view), []object.Kind{autoscalersV1Kind}))
	if kind = storedAs(kind); !ok || at.key.Name == "" || !state.Has(view, kind) {
		return nil
	}
	obj, ok := state.GetKind(view, kind, at.key)
	if !ok {
		return nil
	}
	return obj
}

// adviceFor says where in Git to change obj. obj is nil if it does not exist.
func adviceFor(view *state.Snapshot, obj object.Object) string {
	if obj != nil {
		if t := traceOf(view, obj); t.declared() {
			what := ""
			if last := t.Chain[len(t.Chain)-1]; len(t.Chain) > 1 {
				what = fmt.Sprintf(", which declares %s %s,", last.Kind, last.Name)
			}
			return fmt.Sprintf("Mainstay is changed through Git: edit %s (line %d)%s on %s and push",
				t.now().Path, t.now().Line, what, branchOf(clusterOf(view)))
		}
	}
	return "Mainstay is changed through Git: edit " + manifestsOf(view) + " and push"
}

// manifestsOf says where the cluster's manifests are.
func manifestsOf(view *state.Snapshot) string {
	cluster := clusterOf(view)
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

// clusterOf returns the Cluster, or an empty one if there is none yet.
func clusterOf(view state.Reader) *object.Cluster {
	return cmp.Or(tables.Cluster(view), &object.Cluster{})
}
