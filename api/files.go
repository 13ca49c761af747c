package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/ingress/rules"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/hosts"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// nodeFiles serves the long poll for the ConfigMaps and Secrets that a node's Pods mount and its router needs. It
// answers as soon as the node's copies are out of date. Git alone decides which Secrets a node gets; see wantedSpec.
func (a *API) nodeFiles(w http.ResponseWriter, r *http.Request, id Identity) error {
	var req link.FilesRequest
	if err := readBody(r, &req); err != nil {
		return err
	}
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	// A server whose state is incomplete must not report objects as missing.
	if err := a.checkReady(); err != nil {
		return err
	}
	found, err := a.filesAfter(r.Context(), &req)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return a.encodings.write(w, found)
}

// filesAfter waits until the node needs an update, or until the poll times out.
func (a *API) filesAfter(ctx context.Context, req *link.FilesRequest) (*mounted, error) {
	if store := clusterOf(a.Store.View()).Status.Store; req.Store != store {
		req.After, req.Pods, req.Have = 0, nil, nil // the node's versions refer to another store
	}
	if _, err := a.waitFor(ctx, state.Version(req.After)); err != nil {
		return nil, unavailable(fmt.Sprintf("this server has not seen version %d yet; ask another one", req.After))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, min(max(req.Wait.Duration, 0), maxPoll), errNothingNew)
	defer cancel()
	for {
		woken := a.polls.wait(req.Node)
		found := mountedOn(a.Store.View(), req)
		if found.news {
			return found, nil
		}
		select {
		case <-woken:
		case <-ctx.Done():
			if cause := context.Cause(ctx); !errors.Is(cause, errNothingNew) {
				return nil, cause
			}
			return found, nil
		}
	}
}

// mounted holds the ConfigMaps and Secrets that a node needs and does not have in their current version.
type mounted struct {
	head       link.FilesResponse // the response, except for ConfigMaps and Secrets
	news       bool
	configMaps []fileObject
	secrets    []fileObject
}

// fileObject is a ConfigMap or a Secret.
type fileObject struct {
	key string // kind/namespace/name
	object.Object
}

// mountedOn compares the objects that a node's Pods and router need with the versions that the node has.
func mountedOn(view *state.Snapshot, req *link.FilesRequest) *mounted {
	m := &mounted{head: link.FilesResponse{
		Store:   clusterOf(view).Status.Store,
		Version: uint64(view.Version),
		Pods:    []types.UID{},
	}}
	seen := map[string]bool{}
	for pod := range state.ListBy(view, tables.PodsByNode, req.Node) {
		if len(pod.Spec.Volumes) == 0 {
			continue
		}
		spec, known := wantedSpec(view, pod)
		if !known {
			continue
		}
		refers := false
		for ref := range object.MountedReferences(spec) {
			refers = true
			if key := ref.In(pod.Namespace); !seen[key] {
				seen[key] = true
				m.compare(view, ref, state.Key{Namespace: pod.Namespace, Name: ref.Name}, req.Have)
			}
		}
		if refers {
			m.head.Pods = append(m.head.Pods, pod.UID)
			m.news = m.news || !slices.Contains(req.Pods, pod.UID)
		}
	}
	for _, secret := range hosts.SecretsOn(view, req.Node) {
		ref := object.Reference{Kind: "Secret", Name: secret.Name}
		if key := ref.In(secret.Namespace); !seen[key] {
			seen[key] = true
			if !hosts.Awaited(view, secret) {
				m.compare(view, ref, secret, req.Have)
			}
		}
	}
	for key := range req.Have {
		if !seen[key] {
			m.head.Unused = append(m.head.Unused, key)
		}
	}
	slices.Sort(m.head.Pods)
	slices.Sort(m.head.Unused)
	slices.Sort(m.head.Missing)
	return m
}

// compare adds the object that ref names, unless the node has it.
func (m *mounted) compare(view *state.Snapshot, ref object.Reference, at state.Key, have map[string]string) {
	obj := fileObject{key: ref.In(at.Namespace)}
	list := &m.configMaps
	if ref.Kind == "Secret" {
		list = &m.secrets
		if secret, ok := state.Get[*corev1.Secret](view, at); ok {
			obj.Object = secret
		}
	} else if cm, ok := state.Get[*corev1.ConfigMap](view, at); ok {
		obj.Object = cm
	}
	version, known := have[obj.key]
	switch {
	case obj.Object == nil:
		m.head.Missing = append(m.head.Missing, obj.key)
		m.news = m.news || !known || version != ""
	case version != obj.GetResourceVersion():
		*list = append(*list, obj)
		m.news = true
	}
}

// mounting returns a function that maps a changed ConfigMap or Secret to the nodes whose Pods mount it.
func mounting[T object.Object](a *API, kind string) func(state.Change[T]) []string {
	return func(c state.Change[T]) (nodes []string) {
		obj := c.New
		if any(obj) == any(*new(T)) {
			obj = c.Old
		}
		ref := object.Reference{Kind: kind, Name: obj.GetName()}
		for pod := range state.ListBy(a.Store.View(), tables.PodsByFile, ref.In(obj.GetNamespace())) {
			nodes = append(nodes, pod.Spec.NodeName)
		}
		slices.Sort(nodes)
		return slices.Compact(nodes)
	}
}

// routersAfterSecret returns all nodes with a router if an Ingress or a Gateway uses the changed Secret.
func (a *API) routersAfterSecret(c state.Change[*corev1.Secret]) []string {
	secret := cmp.Or(c.New, c.Old)
	key := state.KeyOf(secret).String()
	for range state.ListBy(a.Store.View(), tables.IngressesBySecret, key) {
		return a.routerNodes()
	}
	for range state.ListBy(a.Store.View(), tables.GatewaysBySecret, key) {
		return a.routerNodes()
	}
	return nil
}

// routersAfterIngress returns all nodes with a router if a change of an Ingress affects which Secrets it uses.
func (a *API) routersAfterIngress(c state.Change[*networkingv1.Ingress]) []string {
	if c.Old != nil && c.New != nil && slices.Equal(rules.Secrets(c.Old), rules.Secrets(c.New)) {
		return nil
	}
	return a.routerNodes()
}

// routersAfterGateway returns all nodes with a router if a change of a Gateway affects which Secrets it uses.
func (a *API) routersAfterGateway(c state.Change[*gatewayv1.Gateway]) []string {
	if c.Old != nil && c.New != nil && slices.Equal(gateway.Secrets(c.Old), gateway.Secrets(c.New)) {
		return nil
	}
	return a.routerNodes()
}

// routersAfterGrant returns all nodes with a router, since a ReferenceGrant may affect which Secrets they need.
func (a *API) routersAfterGrant(state.Change[*gatewayv1.ReferenceGrant]) []string {
	return a.routerNodes()
}

func (a *API) routerNodes() (nodes []string) {
	for node := range hosts.Routers(a.Store.View()) {
		nodes = append(nodes, node.Name)
	}
	return nodes
}
