package api

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// nodeConfig returns the volumes of one of the node's Pods, and the ConfigMaps and Secrets for its environment. Secret
// values leave the store only through nodeConfig, nodePull and nodeFiles, and only for a node that needs them.
func (a *API) nodeConfig(ctx context.Context, id Identity, req link.ConfigRequest) (link.ConfigResponse, error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return link.ConfigResponse{}, err
	}
	view, err := a.consistent(ctx)
	if err != nil {
		return link.ConfigResponse{}, err
	}
	wanted, err := boundSpec(view, req.Node, req.Pod)
	if err != nil {
		return link.ConfigResponse{}, err
	}
	var resp link.ConfigResponse
	if pod, ok := boundPod(view, req.Node, req.Pod); ok {
		resp.Volumes = volumesOf(view, pod, wanted)
	}
	configMaps, secrets := references(wanted)
	for _, name := range configMaps {
		if cm, ok := state.Get[*corev1.ConfigMap](view, state.Key{Namespace: req.Pod.Namespace, Name: name}); ok {
			resp.ConfigMaps = append(resp.ConfigMaps, *cm)
		}
	}
	for _, name := range secrets {
		if secret, ok := state.Get[*corev1.Secret](view, state.Key{Namespace: req.Pod.Namespace, Name: name}); ok {
			resp.Secrets = append(resp.Secrets, *secret)
		}
	}
	return resp, nil
}

// boundSpec returns the spec that Git declares for a Pod that is bound to the node.
func boundSpec(view state.Reader, node string, ref link.PodRef) (*corev1.PodSpec, error) {
	pod, ok := boundPod(view, node, ref)
	if !ok {
		return nil, forbidden("Pod " + ref.Namespace + "/" + ref.Name + " is not bound to node " + node)
	}
	wanted, ok := wantedSpec(view, pod)
	if !ok {
		why := "it is not known yet what declares Pod " + ref.Namespace + "/" + ref.Name
		return nil, apierrors.NewServiceUnavailable(why)
	}
	return wanted, nil
}

// wantedSpec returns the spec that Git declares for a Pod: the template of the workload that made it, or its own if the
// repository declares the Pod itself. The stored Pod cannot be trusted alone: while a cluster is rebuilt, nodes report
// Pods, and a node could name any Secret in one.
func wantedSpec(view state.Reader, pod *corev1.Pod) (*corev1.PodSpec, bool) {
	if metav1.GetControllerOfNoCopy(pod) == nil {
		return &pod.Spec, traceOf(view, pod).declared()
	}
	maker, _ := tables.Owners(view, pod)
	if maker == nil {
		return nil, false
	}
	return &tables.TemplateOf(view, maker, pod).Spec, true
}

// references returns the names of the ConfigMaps and Secrets in the environment of a Pod's containers, sorted.
func references(spec *corev1.PodSpec) (configMaps, secrets []string) {
	names := map[string]map[string]bool{"ConfigMap": {}, "Secret": {}}
	for ref := range object.References(spec) {
		if !ref.Mounted {
			names[ref.Kind][ref.Name] = true
		}
	}
	return slices.Sorted(maps.Keys(names["ConfigMap"])), slices.Sorted(maps.Keys(names["Secret"]))
}
