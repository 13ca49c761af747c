package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxNodeBody limits a request from an agent. A few hundred Pods with their statuses need far less.
const maxNodeBody = 64 << 20

// node serves the endpoints of node/link to an agent.
func (a *API) node(w http.ResponseWriter, r *http.Request, id Identity, endpoint string) error {
	if !id.in(GroupNodes) {
		return forbidden(id.Name + " is not a node: the endpoints under /mainstay/v1/node/ are for agents")
	}
	sameMachine := func(view state.Reader) error { return checkMachine(view, id) }
	if err := a.checkWithRefresh(r.Context(), sameMachine); err != nil {
		return err
	}
	if r.Method != http.MethodPost {
		return methodNotAllowed("node endpoints are called by POST")
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxNodeBody)
	if writes(endpoint) {
		if done, err := a.passOn(w, r, id); done {
			return err
		}
	}
	return a.answerNode(w, r, id, endpoint)
}

// answerNode answers a request from a node that was authorized.
func (a *API) answerNode(w http.ResponseWriter, r *http.Request, id Identity, endpoint string) error {
	switch endpoint {
	case "register":
		return answer(w, r, func(ctx context.Context, req link.Registration) (any, error) {
			if req.Node == nil {
				return nil, apierrors.NewBadRequest("the registration has no node")
			}
			return a.register(ctx, id, req)
		})
	case "pods":
		return answer(w, r, func(ctx context.Context, req link.PodsRequest) (any, error) {
			return a.nodePods(ctx, id, &req)
		})
	case "report":
		return answer(w, r, func(ctx context.Context, req link.Report) (any, error) {
			return nil, a.nodeReport(ctx, id, req)
		})
	case "config":
		return answer(w, r, func(ctx context.Context, req link.ConfigRequest) (any, error) {
			return a.nodeConfig(ctx, id, req)
		})
	case "files":
		return a.nodeFiles(w, r, id)
	case "pull":
		return answer(w, r, func(ctx context.Context, req link.PullRequest) (any, error) {
			return a.nodePull(ctx, id, req)
		})
	case "tokens":
		return answer(w, r, func(ctx context.Context, req link.TokensRequest) (any, error) {
			return a.nodeTokens(ctx, id, req)
		})
	case "network":
		return a.nodeNetwork(w, r, id)
	case "events":
		return answer(w, r, func(ctx context.Context, req link.Events) (any, error) {
			return nil, a.nodeEvents(ctx, id, req)
		})
	case "usage":
		return a.nodeUsage(w, r, id)
	case "scrape":
		return answer(w, r, func(_ context.Context, req link.Scrape) (any, error) { return a.nodeScrape(r, id, req) })
	case "renew":
		return a.renew(w, r, id)
	}
	return notFound(r.URL.Path)
}

// checkMachine returns an error if another machine has replaced this one under the node's name.
func checkMachine(view state.Reader, id Identity) error {
	node, ok := state.Get[*corev1.Node](view, state.Key{Name: id.Name})
	if !ok {
		return nil
	}
	machine := node.Annotations[object.MachineAnnotation]
	if machine != "" && machine != id.Machine {
		return forbidden("another machine has joined as node " + id.Name + " in place of this one: " +
			"run `mainstay agent --cleanup` here")
	}
	return nil
}

// checkWithRefresh runs check on the local state and, if that fails, again on up-to-date state. This server may not
// know yet that another has admitted the node. A success may be based on slightly stale state.
func (a *API) checkWithRefresh(ctx context.Context, check func(state.Reader) error) error {
	if check(a.Store.View()) == nil {
		return nil
	}
	view, err := a.consistent(ctx)
	if err != nil {
		return err
	}
	return check(view)
}

// answer decodes a request, calls handle and encodes its result. A nil result is sent as 204 No Content.
func answer[Req any](w http.ResponseWriter, r *http.Request, handle func(context.Context, Req) (any, error)) error {
	var req Req
	if err := readBody(r, &req); err != nil {
		return err
	}
	result, err := handle(r.Context(), req)
	if err != nil {
		return writeFailed(err)
	}
	if result == nil {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	writeJSON(w, http.StatusOK, result)
	return nil
}

// maxFirstRead limits the buffer that is allocated because of a client's Content-Length.
const maxFirstRead = 1 << 20

// readBody reads a request's body to EOF and decodes it. Unless the body is read to EOF, HTTP/2 holds on to its buffer
// for as long as the request lasts.
func readBody(r *http.Request, req any) error {
	var raw bytes.Buffer
	raw.Grow(int(min(max(r.ContentLength, 0), maxFirstRead)) + bytes.MinRead)
	_, err := raw.ReadFrom(r.Body)
	if err == nil {
		err = json.Unmarshal(raw.Bytes(), req)
	}
	if err != nil {
		return badBody(err)
	}
	return nil
}

// badBody returns the error for a body that cannot be decoded. It never quotes the body.
func badBody(err error) error {
	var tooLarge *http.MaxBytesError
	if errors.As(err, &tooLarge) {
		return err
	}
	return apierrors.NewBadRequest("the request body is not the JSON that this endpoint takes")
}

// writeFailed turns a conflict that outlasted all retries into a retryable error. An agent would take a 409 to mean
// that it belongs to another cluster.
func writeFailed(err error) error {
	if errors.Is(err, state.ErrConflict) {
		return unavailable(err.Error())
	}
	return err
}

// checkOwnNode returns an error unless the request is about the calling node.
func checkOwnNode(id Identity, node string) error {
	if node != id.Name {
		return forbidden(fmt.Sprintf("node %s may not speak for node %q", id.Name, node))
	}
	return nil
}

// knownNode returns a registered node.
func knownNode(view state.Reader, name string) (*corev1.Node, error) {
	node, ok := state.Get[*corev1.Node](view, state.Key{Name: name})
	if !ok {
		return nil, apierrors.NewNotFound(link.NodesResource, name)
	}
	return node, nil
}

// liveNode returns a registered node that has not been marked as lost. A lost node gets the same answer as an unknown
// one, so that it registers again and reports everything that it runs.
func liveNode(view state.Reader, name string) (*corev1.Node, error) {
	node, err := knownNode(view, name)
	if err == nil && (object.Silent(node) || !object.Joined(node)) {
		return nil, apierrors.NewNotFound(link.NodesResource, name)
	}
	return node, err
}

// boundPod returns the Pod that ref names, if it is bound to the node.
func boundPod(view state.Reader, node string, ref link.PodRef) (*corev1.Pod, bool) {
	pod, ok := state.Get[*corev1.Pod](view, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	if !ok || pod.UID != ref.UID || pod.Spec.NodeName != node {
		return nil, false
	}
	return pod, true
}

// seen reports that a node is alive.
func (a *API) seen(node string) {
	if a.Seen != nil {
		a.Seen(node)
	}
}
