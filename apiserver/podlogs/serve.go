package podlogs

import (
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// ServeList serves podlog.ListPath. It authorizes the request: the caller needs the permission that the same query for
// Pods would need.
func (x *Index) ServeList(w http.ResponseWriter, r *http.Request) error {
	q, err := parseQuery(r)
	if err != nil {
		return err
	}
	if q.Commit == "" || q.Namespace != "" { // a commit's Pods are filtered by namespace
		if err := x.Authz.Authorize(r, q.Access); err != nil {
			return err
		}
	}
	if r.Method != http.MethodGet {
		return respond.MethodNotAllowed("logs are listed with GET")
	}
	view, err := x.Replica.Consistent(r.Context())
	if err != nil {
		return err
	}
	list, err := x.Find(r, view, q)
	if err == nil {
		respond.JSON(w, http.StatusOK, list)
	}
	return err
}

func parseQuery(r *http.Request) (q Query, err error) {
	values := r.URL.Query()
	q = Query{
		Namespace: values.Get("namespace"),
		Name:      values.Get("name"),
		Owner:     values.Get("owner"),
		Commit:    values.Get("commit"),
		Live:      !request.IsTrue(values.Get("deleted")),
		Deleted:   true,
	}
	q.Access = auth.AccessToList(object.KindFor[*corev1.Pod](), q.Namespace)
	if q.Name != "" {
		q.Access = auth.AccessToGet(object.KindFor[*corev1.Pod](), q.Namespace, q.Name)
	}
	if q.Selector, err = labels.Parse(values.Get("labelSelector")); err != nil {
		return q, apierrors.NewBadRequest(fmt.Sprintf("labelSelector: %v", err))
	}
	return q, nil
}

// ServeToKubectl responds to the request for a deleted Pod that `kubectl logs` sends before it reads the log. It
// reports whether it has responded. For every other client, a deleted Pod does not exist.
func (x *Index) ServeToKubectl(w http.ResponseWriter, r *http.Request, key state.Key) bool {
	if r.Header.Get("Kubectl-Command") != "kubectl logs" || key.Name == "" {
		return false
	}
	view, err := x.Replica.Consistent(r.Context())
	if err != nil {
		return false // the regular handler reports it
	}
	if _, exists := state.Get[*corev1.Pod](view, key); exists {
		return false
	}
	p, ok := x.FindDeleted(r, view, key, "")
	if !ok || !Allows(r, view, p, auth.AccessOf(r)) {
		return false
	}
	w.Header().Set("Warning", `299 - "the Pod was deleted; its node has kept the end of its log"`)
	respond.JSON(w, http.StatusOK, p.Object())
	return true
}
