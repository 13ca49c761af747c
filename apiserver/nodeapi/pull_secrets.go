package nodeapi

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// pullSecrets returns the pull Secrets for an image that the node needs, either for one of its Pods or because a server
// asked it to pre-pull the image. Git alone decides which Secrets these are.
func (h *Handler) pullSecrets(
	ctx context.Context, id auth.Identity, req nodeproto.PullRequest,
) (resp nodeproto.PullResponse, err error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return resp, err
	}
	view, err := h.Replica.Consistent(ctx)
	if err != nil {
		return resp, err
	}
	var keys []state.Key
	if req.Pod != nil {
		_, spec, err := declaredSpecOnNode(view, req.Node, *req.Pod)
		if err != nil {
			return resp, err
		}
		keys = pullSecretsOf(view, req.Pod.Namespace, spec, req.Image)
	} else if keys, err = prePullSecrets(view, req.Node, req.Image); err != nil {
		return resp, err
	}
	for i, key := range keys {
		if secret, ok := state.Get[*corev1.Secret](view, key); ok && !slices.Contains(keys[:i], key) {
			resp.Secrets = append(resp.Secrets, *secret)
		}
	}
	return resp, nil
}

// pullSecretsOf returns the keys of the pull Secrets of a Pod spec and its ServiceAccount, or nil if the spec does not
// use the image.
func pullSecretsOf(view state.Reader, namespace string, spec *corev1.PodSpec, image string) (keys []state.Key) {
	if !slices.Contains(object.PodImages(spec), image) {
		return nil
	}
	for _, ref := range admission.PullSecrets(view, namespace, spec) {
		keys = append(keys, state.Key{Namespace: namespace, Name: ref.Name})
	}
	return keys
}

// prePullSecrets returns the pull Secrets for an image that the node pre-pulls. They come from the Pods that will
// replace the node's current Pods, and from those that are about to move to it.
func prePullSecrets(view state.Reader, name, image string) (keys []state.Key, err error) {
	node, err := replica.RegisteredNode(view, name)
	if err != nil {
		return nil, respond.Forbidden("node " + name + " has not registered")
	}
	if !slices.Contains(object.WantedImages(node), image) {
		return nil, respond.Forbidden("no server has asked node " + name + " to pull image " + image)
	}
	for pod := range state.ListBy(view, tables.PodsByNode, name) {
		if spec := tables.ReplacementSpec(view, pod); spec != nil {
			keys = append(keys, pullSecretsOf(view, pod.Namespace, spec, image)...)
		}
	}
	for pod := range state.ListBy(view, tables.PodsBySuccessorNode, name) {
		keys = append(keys, pullSecretsOf(view, pod.Namespace, &pod.Spec, image)...)
		if spec := tables.ReplacementSpec(view, pod); spec != nil {
			keys = append(keys, pullSecretsOf(view, pod.Namespace, spec, image)...)
		}
	}
	for task := range state.ListBy(view, tables.TasksByNode, name) {
		if task.Spec.Node == name && task.Spec.Pod != nil {
			keys = append(keys, pullSecretsOf(view, task.Namespace, &task.Spec.Pod.Spec, image)...)
		}
	}
	return keys, nil
}
