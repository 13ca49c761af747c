package nodeapi

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/provenance"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// podConfig returns the volumes of one of the node's Pods, and the ConfigMaps and Secrets for its environment. Secret
// values leave the store only through podConfig, pullSecrets and serveFiles, and only for a node that needs them.
func (h *Handler) podConfig(
	ctx context.Context, id auth.Identity, req nodeproto.ConfigRequest,
) (nodeproto.ConfigResponse, error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return nodeproto.ConfigResponse{}, err
	}
	view, err := h.Replica.Consistent(ctx)
	if err != nil {
		return nodeproto.ConfigResponse{}, err
	}
	pod, spec, err := declaredSpecOnNode(view, req.Node, req.Pod)
	if err != nil {
		return nodeproto.ConfigResponse{}, err
	}
	resp := nodeproto.ConfigResponse{Volumes: volumesOf(view, pod, spec)}
	describeOtherUsers(&resp, view, pod)
	configMaps, secrets := envReferences(spec)
	for _, name := range configMaps {
		if cm, ok := state.Get[*corev1.ConfigMap](view, state.Key{Namespace: req.Pod.Namespace, Name: name}); ok {
			resp.ConfigMaps = append(resp.ConfigMaps, *cm)
		}
	}
	for _, name := range secrets {
		key := state.Key{Namespace: req.Pod.Namespace, Name: name}
		if err := checkFetched(view, key); err != nil {
			return nodeproto.ConfigResponse{}, err
		}
		if secret, ok := state.Get[*corev1.Secret](view, key); ok {
			resp.Secrets = append(resp.Secrets, *secret)
		}
	}
	return resp, nil
}

// declaredSpecOnNode returns a Pod that is bound to the node, and the spec that Git declares for it.
func declaredSpecOnNode(view state.Reader, node string, ref nodeproto.PodRef) (*corev1.Pod, *corev1.PodSpec, error) {
	pod, ok := boundPod(view, node, ref)
	if !ok {
		return nil, nil, respond.Forbidden("Pod " + ref.Namespace + "/" + ref.Name + " is not bound to node " + node)
	}
	spec, ok := trustedSpec(view, pod)
	if !ok {
		why := "the server does not yet know which manifest declares Pod " + ref.Namespace + "/" + ref.Name
		return nil, nil, apierrors.NewServiceUnavailable(why)
	}
	return pod, spec, nil
}

// trustedSpec returns the spec that Git declares for a Pod: the template of the workload that created it, or the Pod's
// own spec for a standalone Pod. The stored Pod alone cannot be trusted. During a rebuild, Pods are adopted from the
// nodes' reports, and a node could report a Pod that references any Secret. A one-off Pod is never adopted: a
// server has copied its spec from Git.
func trustedSpec(view state.Reader, pod *corev1.Pod) (*corev1.PodSpec, bool) {
	if metav1.GetControllerOfNoCopy(pod) == nil {
		return &pod.Spec, object.IsOneOff(pod) || provenance.TraceOf(view, pod).IsDeclared()
	}
	owner, _ := tables.Owners(view, pod)
	if owner == nil {
		return nil, false
	}
	return &tables.TemplateOf(view, owner, pod).Spec, true
}

// envReferences returns the names of the ConfigMaps and Secrets in the environment of a Pod's containers, sorted.
func envReferences(spec *corev1.PodSpec) (configMaps, secrets []string) {
	names := map[string]map[string]bool{"ConfigMap": {}, "Secret": {}}
	for ref := range podspec.References(spec) {
		if !ref.Mounted {
			names[ref.Kind][ref.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names["ConfigMap"])), slices.Sorted(maps.Keys(names["Secret"]))
}
