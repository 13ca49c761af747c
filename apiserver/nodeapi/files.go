package nodeapi

import (
	"context"
	"maps"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// serveFiles serves the long poll for the ConfigMaps and Secrets that a node's Pods mount or its router needs. It
// responds as soon as the node's copies are out of date. Git alone decides which Secrets a node gets; see trustedSpec.
func (h *Handler) serveFiles(w http.ResponseWriter, r *http.Request, id auth.Identity) error {
	var req nodeproto.FilesRequest
	if err := request.DecodeBody(r, &req); err != nil {
		return err
	}
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	// A server whose state is incomplete must not report objects as missing.
	if err := h.Replica.CheckReady(); err != nil {
		return err
	}
	if req.Store != replica.Cluster(h.Store.View()).Status.Store {
		req.After, req.Pods, req.Have = 0, nil, nil // the node's versions refer to another store
	}
	var result *filesUpdate
	err := h.longPoll(r.Context(), req.After, req.Wait.Duration, func(context.Context) (bool, <-chan struct{}) {
		woken := h.polls.wait(req.Node)
		result = filesUpdateFor(h.Store.View(), &req)
		return result.changed, woken
	})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return h.filesCache.write(w, result)
}

// filesUpdate holds the ConfigMaps and Secrets that a node needs and does not have in their current version.
type filesUpdate struct {
	head       nodeproto.FilesResponse // the response, except for ConfigMaps and Secrets
	changed    bool
	configMaps []fileObject
	secrets    []fileObject
}

// fileObject is a ConfigMap or a Secret.
type fileObject struct {
	key string // kind/namespace/name
	object.Object
}

// filesUpdateFor compares the objects that a node's Pods and router need with the versions that the node has.
func filesUpdateFor(view *state.Snapshot, req *nodeproto.FilesRequest) *filesUpdate {
	update := &filesUpdate{head: nodeproto.FilesResponse{
		Store:   replica.Cluster(view).Status.Store,
		Version: uint64(view.Version),
		Pods:    []types.UID{},
		Pending: map[string]string{},
	}}
	seen := map[string]bool{}
	for pod := range state.ListBy(view, tables.PodsByNode, req.Node) {
		if len(pod.Spec.Volumes) == 0 {
			continue
		}
		spec, known := trustedSpec(view, pod)
		if !known {
			continue
		}
		hasMounts := false
		for ref := range podspec.MountedReferences(spec) {
			hasMounts = true
			if key := ref.ObjectKey(pod.Namespace); !seen[key] {
				seen[key] = true
				update.addIfChanged(view, ref, state.Key{Namespace: pod.Namespace, Name: ref.Name}, req.Have)
			}
		}
		if hasMounts {
			update.head.Pods = append(update.head.Pods, pod.UID)
			update.changed = update.changed || !slices.Contains(req.Pods, pod.UID)
		}
	}
	for _, secret := range hosts.RouterSecrets(view, req.Node) {
		ref := podspec.Reference{Kind: "Secret", Name: secret.Name}
		if key := ref.ObjectKey(secret.Namespace); !seen[key] {
			seen[key] = true
			if !hosts.CertificatePending(view, secret) {
				update.addIfChanged(view, ref, secret, req.Have)
			}
		}
	}
	for key := range req.Have {
		if !seen[key] {
			update.head.Unused = append(update.head.Unused, key)
		}
	}
	update.changed = update.changed || req.Pending != nil && !maps.Equal(req.Pending, update.head.Pending)
	slices.Sort(update.head.Pods)
	slices.Sort(update.head.Unused)
	slices.Sort(update.head.Missing)
	return update
}

// addIfChanged adds the object that ref names, unless the node already has its current version.
func (u *filesUpdate) addIfChanged(view *state.Snapshot, ref podspec.Reference, key state.Key, have map[string]string) {
	obj := fileObject{key: ref.ObjectKey(key.Namespace)}
	list := &u.configMaps
	if ref.Kind == "Secret" {
		list = &u.secrets
		if secret, ok := state.Get[*corev1.Secret](view, key); ok {
			obj.Object = secret
		} else {
			u.addPending(view, obj.key, key)
		}
	} else if cm, ok := state.Get[*corev1.ConfigMap](view, key); ok {
		obj.Object = cm
	}
	version, known := have[obj.key]
	switch {
	case obj.Object == nil:
		u.head.Missing = append(u.head.Missing, obj.key)
		u.changed = u.changed || !known || version != ""
	case version != obj.GetResourceVersion():
		*list = append(*list, obj)
		u.changed = true
	}
}

func (h *Handler) nodesMountingConfigMap(c state.Change[*corev1.ConfigMap]) []string {
	return h.nodesMounting("ConfigMap", keyOf(c))
}

func (h *Handler) nodesMountingSecret(c state.Change[*corev1.Secret]) []string {
	return h.nodesMounting("Secret", keyOf(c))
}

// nodesMounting returns the nodes whose Pods mount a ConfigMap or a Secret.
func (h *Handler) nodesMounting(kind string, key state.Key) (nodes []string) {
	ref := podspec.Reference{Kind: kind, Name: key.Name}
	for pod := range state.ListBy(h.Store.View(), tables.PodsByFile, ref.ObjectKey(key.Namespace)) {
		nodes = append(nodes, pod.Spec.NodeName)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}
