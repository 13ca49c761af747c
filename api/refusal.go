package api

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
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
	message := ""
	if isRemote(at.sub) {
		message = remoteAdvice(view, at, r.URL.Query())
	} else {
		message = refusal(view, subject(view, at), wishOf(r, at))
		a.Log.Info("write refused", "user", id.Name, "method", r.Method, "path", r.URL.Path)
	}
	err := methodNotAllowed(message)
	err.ErrStatus.Details = &metav1.StatusDetails{Group: at.group, Kind: at.resource, Name: at.key.Name}
	return err
}

// refusal says where in Git to make the change that the client wanted. obj is nil if it does not exist.
func refusal(view *state.Snapshot, obj object.Object, w wish) string {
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
	kind, ok := at.kind(object.Kinds())
	if !ok || at.key.Name == "" || !state.Has(view, kind) {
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

// shortID is the length of a container ID as Docker shows it.
const shortID = 12

// remoteAdvice returns how to get access to a Pod without Mainstay.
func remoteAdvice(view *state.Snapshot, at place, query url.Values) string {
	pod, ok := state.Get[*corev1.Pod](view, at.key)
	if !ok || pod.Spec.NodeName == "" {
		return fmt.Sprintf("Mainstay only reads: it offers no %s", at.sub)
	}
	text := fmt.Sprintf("Mainstay only reads: it offers no %s; "+
		"Pod %s runs on node %s, on whose Docker Engine you can use docker", at.sub, pod.Name, pod.Spec.NodeName)
	id := containerID(pod, query.Get("container"))
	switch {
	case at.sub == "portforward" && pod.Status.PodIP != "":
		return text + fmt.Sprintf("; from here, ssh -L 8080:%s:PORT %s leads localhost:8080 to it",
			pod.Status.PodIP, pod.Spec.NodeName)
	case at.sub == "exec" && id != "":
		return text + fmt.Sprintf(": docker exec -it %s sh", id)
	case at.sub == "attach" && id != "":
		return text + ": docker attach " + id
	}
	return text
}

// containerID returns the short ID of a container on its engine, or "" if it is unknown. An empty name selects the
// first container.
func containerID(pod *corev1.Pod, name string) string {
	for _, c := range pod.Status.ContainerStatuses {
		if id, ok := strings.CutPrefix(c.ContainerID, "docker://"); ok && (name == "" || c.Name == name) {
			return id[:min(len(id), shortID)]
		}
	}
	return ""
}
