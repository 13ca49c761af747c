package api

import (
	"errors"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// write answers a request that would change something. The refusal says where the object is declared, so it needs the
// right to read the object.
func (a *API) write(r *http.Request, access Access) error {
	if err := a.authorize(r, readOf(access)); err != nil {
		var denied *apierrors.StatusError
		if apierrors.IsForbidden(err) && errors.As(err, &denied) {
			denied.ErrStatus.Message += "\n" + generalAdvice(r, access)
		}
		return err
	}
	if isTokenRequest(access) || !a.mayHearAdvice(r) {
		return a.adviseController(r, access, methodNotAllowed(generalAdvice(r, access)))
	}
	return a.adviseController(r, access, a.notARead(r, callerOf(r)))
}

// generalAdvice says what to do instead of a write. It depends only on the request, so anybody may hear it.
func generalAdvice(r *http.Request, write Access) string {
	const throughGit = "Mainstay is changed through Git: edit the manifests and push"
	switch {
	case isTokenRequest(write):
		return "Mainstay has no TokenRequest: only Pods get the tokens of service accounts. " +
			"For a person or a program outside the cluster, run `mainstay user create NAME` on a server"
	case r.Header.Get("Kubectl-Command") == "kubectl debug":
		return throughGit + "\n" + debugAdvice
	}
	return throughGit
}

func isTokenRequest(write Access) bool {
	return write.Group == "" && write.Resource == "serviceaccounts" && write.Subresource == "token"
}

// readOf returns the access that reads what a write would change.
func readOf(write Access) Access {
	read := write
	read.Subresource = ""
	switch {
	case write.Path != "":
		return readCluster
	case write.Name == "":
		read.Verb = "list"
		return read
	}
	read.Verb = "get"
	if read.Namespace == "" {
		return clusterScoped(read)
	}
	return read
}

// visibleSubject returns the object that a write is about, or nil if it is absent or hidden from the caller.
func (a *API) visibleSubject(r *http.Request, view *state.Snapshot, at place) object.Object {
	obj := subject(view, at)
	if obj == nil {
		return nil
	}
	if sight := a.sightFor(r, object.KindOf(obj), readOf(accessOf(r))); sight.see(obj) == nil {
		return nil
	}
	return obj
}

// mayHearAdvice reports whether the caller may read everything that the refusal of a write would mention: the owners
// of the object, the node that is drained, or else the repository.
func (a *API) mayHearAdvice(r *http.Request) bool {
	view, t := a.Store.View(), a.ticketOf(r)
	at, _ := parsePath(r.URL.Path) // for other paths there is no subject
	obj := a.visibleSubject(r, view, at)
	if obj == nil {
		return t.may(readCluster)
	}
	pod, isPod := obj.(*corev1.Pod)
	draining := strings.TrimPrefix(r.Header.Get("Kubectl-Command"), "kubectl ") == "drain"
	if isPod && draining && !t.may(getting(object.KindFor[*corev1.Node](), "", pod.Spec.NodeName)) {
		return false
	}
	trace := traceOf(view, obj)
	if len(a.readablePart(r, trace).Chain) < len(trace.Chain) {
		return false
	}
	return trace.declared() && !draining || t.may(readCluster)
}
