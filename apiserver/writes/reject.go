package writes

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// reject returns the error for a write. The error says where the object is declared, so the caller needs permission to
// read the object.
func (h *Handler) reject(r *http.Request, access auth.Access) error {
	if err := h.Authz.Authorize(r, readAccessFor(access)); err != nil {
		var denied *apierrors.StatusError
		if apierrors.IsForbidden(err) && errors.As(err, &denied) {
			denied.ErrStatus.Message += "\n" + generalAdvice(r, access)
		}
		return err
	}
	view := h.Store.View()
	rejected := respond.MethodNotAllowed(generalAdvice(r, access))
	if !isTokenRequest(access) && parseRejectedWrite(r, view).canSeeAdvice(r) {
		rejected = h.RejectWithAdvice(r)
	}
	fromController := auth.CallerOf(r).ServiceAccount || access.Subresource == "status"
	isTarget := func(k object.Kind) bool { return k.Group == access.Group && k.Resource == access.Resource }
	if fromController && slices.ContainsFunc(state.CustomKinds(view), isTarget) {
		rejected.ErrStatus.Message += "\n" + controllerWriteAdvice
	}
	return rejected
}

// generalAdvice says what to do instead of a write. It depends only on the request, so anyone may see it.
func generalAdvice(r *http.Request, write auth.Access) string {
	const throughGit = "Mainstay is changed through Git: edit the manifests and push"
	switch {
	case isTokenRequest(write):
		return "TokenRequest is not supported: only Pods get service account tokens. " +
			"For a user or a client outside the cluster, run `mainstay user create NAME` on a server"
	case r.Header.Get("Kubectl-Command") == "kubectl debug":
		return throughGit + "\n" + debugAdvice
	}
	return throughGit
}

func isTokenRequest(write auth.Access) bool {
	return write.Group == "" && write.Resource == "serviceaccounts" && write.Subresource == "token"
}

// readAccessFor returns the access that is needed to read the target of a write.
func readAccessFor(write auth.Access) auth.Access {
	read := write
	read.Subresource = ""
	switch {
	case write.Path != "":
		return auth.ListClusters
	case write.Name == "":
		read.Verb = "list"
		return read
	}
	read.Verb = "get"
	if read.Namespace == "" {
		return auth.ClusterScoped(read)
	}
	return read
}

// canSeeAdvice reports whether the caller may read everything that the rejection of a write would mention: the owners
// of the object, the node that is drained, or else the repository.
func (write rejectedWrite) canSeeAdvice(r *http.Request) bool {
	authz, trace := auth.AuthzOf(r), write.trace
	pod, isPod := write.obj.(*corev1.Pod)
	draining := write.command == "drain"
	if isPod && draining && !authz.Allows(auth.AccessToGet(object.KindFor[*corev1.Node](), "", pod.Spec.NodeName)) {
		return false
	}
	if len(provenance.ReadablePart(r, trace).Chain) < len(trace.Chain) {
		return false
	}
	return trace.IsDeclared() && !draining || authz.Allows(auth.ListClusters)
}

const controllerWriteAdvice = "Controllers can read custom resources here, but cannot write them, " +
	"not even their status or finalizers. Configure the controller to only read, " +
	"or remove it and commit the objects that it would create."

// RejectWithAdvice returns the error for a request that is not a read. It says where in Git to make the change.
func (h *Handler) RejectWithAdvice(r *http.Request) *apierrors.StatusError {
	view := h.Store.View()
	info, ok := request.ParsePath(r.URL.Path)
	if !ok {
		return respond.MethodNotAllowed(adviceFor(view, nil))
	}
	write := parseRejectedWrite(r, view)
	write.patch = readPatch(r, info)
	message := write.message()
	if write.obj != nil && write.patch.Spec.Replicas != nil {
		message = cmp.Or(write.autoscalerAdvice(auth.AuthzOf(r)), message)
	}
	h.Log.Info("write rejected", "user", auth.CallerOf(r).Name, "method", r.Method, "path", r.URL.Path)
	err := respond.MethodNotAllowed(message)
	err.ErrStatus.Details = &metav1.StatusDetails{Group: info.Group, Kind: info.Resource, Name: info.Key.Name}
	return err
}
