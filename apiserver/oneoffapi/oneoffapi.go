// Package oneoffapi gives `exec --fresh` a Pod for a Compose service that has none: it has finished, is scheduled, has
// no replicas, or its profile is off. The Pod is built from the active commit alone, never starts its container, and is
// deleted soon after its client has gone. So nothing that is declared changes (P1). Start at Handler.Serve.
package oneoffapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/forward"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const maxRequestBytes = 4 << 10

// Profiles reaches the Compose services whose profile is off. Nothing about them is stored.
type Profiles struct {
	// Load returns the objects that a project would have if a service were enabled, or the commit's problems.
	Load func(context.Context, state.Reader, state.Key) ([]object.Object, []object.Problem, error)
	// IsConfined reports whether a Pod has no access to its node.
	IsConfined func(*corev1.PodTemplateSpec) bool
}

// Handler serves nodeproto.PathOneOff. Safe for concurrent use.
type Handler struct {
	Store     *state.Store
	Authz     *auth.Authorizer
	Forwarder *forward.Forwarder
	Profiles  Profiles // if zero, only enabled services are found
}

// Serve creates, keeps or releases a one-off Pod. The caller must be allowed to exec in every Pod of the namespace.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) error {
	if r.Method != http.MethodPost {
		wrongMethod := respond.MethodNotAllowed("requests for one-off containers must use POST")
		return cmp.Or[error](h.authorize(r, nodeproto.OneOffRequest{}), wrongMethod)
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxRequestBytes)
	if done, err := h.Forwarder.ForwardToLeader(w, r, auth.CallerOf(r)); done {
		return err
	}
	var req nodeproto.OneOffRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return request.BadBodyError(err)
	}
	err := h.authorize(r, req)
	switch {
	case err != nil:
	case req.Namespace == "" || req.Service == "":
		return apierrors.NewBadRequest("the namespace and the service are required")
	case req.Pod == "":
		req.Pod, err = h.create(r, state.Key{Namespace: req.Namespace, Name: req.Service})
	default:
		err = h.Store.Mutate(r.Context(), func(tx *state.Txn) { renew(tx, req, time.Now()) })
	}
	if err == nil {
		respond.JSON(w, http.StatusOK, req)
	}
	return err
}

// authorize keeps the renewals of a lease out of the audit log.
func (h *Handler) authorize(r *http.Request, req nodeproto.OneOffRequest) error {
	exec := auth.Access{Verb: "create", Resource: "pods", Subresource: "exec", Namespace: req.Namespace}
	if req.Pod != "" && h.Authz.Allowed(auth.CallerOf(r), exec) {
		return nil
	}
	return h.Authz.Authorize(r, exec)
}

// create returns the name of a new Pod for a service.
func (h *Handler) create(r *http.Request, service state.Key) (string, error) {
	view := h.Store.View()
	if tables.Level(view) < object.EnvironmentsLevel {
		return "", apierrors.NewBadRequest("not all servers can run a service that is stopped: upgrade the older ones")
	}
	run, err := fromStore(view, service)
	if run == nil && err == nil {
		run, err = h.fromCommit(r, view, service)
	}
	if err != nil {
		return "", err
	}
	var refusal error
	err = h.Store.Mutate(r.Context(), func(tx *state.Txn) { refusal = run.store(tx, time.Now()) })
	return run.pod.Name, cmp.Or(err, refusal)
}

// fromCommit prepares a service whose profile is off.
func (h *Handler) fromCommit(r *http.Request, view state.Reader, service state.Key) (*oneOff, error) {
	notFound := apierrors.NewNotFound(corev1.Resource("services"), service.Name)
	notFound.ErrStatus.Message = fmt.Sprintf("project %s has no service %q", service.Namespace, service.Name)
	if h.Profiles.Load == nil || !tables.HasNamespace(view, service.Namespace) {
		return nil, notFound
	}
	objects, problems, err := h.Profiles.Load(r.Context(), view, service)
	if err != nil {
		return nil, fmt.Errorf("read the active commit: %w", err)
	}
	if len(problems) > 0 {
		return nil, h.explainProblem(r, service, problems[0])
	}
	workload := workloadOf(objects, service.Name)
	if workload == nil {
		return nil, notFound
	}
	run, err := newOneOff(workload, service.Name)
	if err != nil {
		return nil, err
	}
	template := &corev1.PodTemplateSpec{ObjectMeta: run.pod.ObjectMeta, Spec: run.pod.Spec}
	if !h.Profiles.IsConfined(template) && !h.mayEscalate(r, service.Namespace) {
		const text = "service %s has access to the node, and its profile is off: " +
			"that needs root on a server, or the escalate verb on pods/%s"
		return nil, respond.Forbidden(fmt.Sprintf(text, service, request.DebugSubresource))
	}
	return run, run.addSupporting(view, objects)
}

// explainProblem repeats a problem only to those who may read it in a Revision: it may be about another project (P14).
func (h *Handler) explainProblem(r *http.Request, service state.Key, problem object.Problem) error {
	why := "enable its profile in a clone, and run `mainstay lint`"
	if id := auth.CallerOf(r); id.InGroup(auth.GroupLocalAdmins) || h.Authz.Allowed(id, auth.ListEverything) {
		why = problem.Text()
	}
	return apierrors.NewBadRequest(fmt.Sprintf("with service %s, the commit would be rejected: %s", service, why))
}

func (h *Handler) mayEscalate(r *http.Request, namespace string) bool {
	escalate := auth.Access{Verb: "escalate", Resource: "pods", Subresource: request.DebugSubresource}
	escalate.Namespace = namespace
	id := auth.CallerOf(r)
	return id.InGroup(auth.GroupLocalAdmins) || h.Authz.Allowed(id, escalate)
}
