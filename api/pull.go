package api

import (
	"context"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// nodePull returns the pull Secrets for an image that the node needs, either for one of its Pods or because a server
// asked it to pre-pull the image. Git alone decides which Secrets these are.
func (a *API) nodePull(ctx context.Context, id Identity, req link.PullRequest) (resp link.PullResponse, err error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return resp, err
	}
	view, err := a.consistent(ctx)
	if err != nil {
		return resp, err
	}
	var named []state.Key
	if req.Pod != nil {
		spec, err := boundSpec(view, req.Node, *req.Pod)
		if err != nil {
			return resp, err
		}
		named = pullSecretsOf(view, req.Pod.Namespace, spec, req.Image)
	} else if named, err = pullSecretsAhead(view, req.Node, req.Image); err != nil {
		return resp, err
	}
	for i, key := range named {
		if secret, ok := state.Get[*corev1.Secret](view, key); ok && !slices.Contains(named[:i], key) {
			resp.Secrets = append(resp.Secrets, *secret)
		}
	}
	return resp, nil
}

// pullSecretsOf returns the keys of the pull Secrets of a spec or its account, or nil if it does not use the image.
func pullSecretsOf(view state.Reader, namespace string, spec *corev1.PodSpec, image string) (named []state.Key) {
	if !slices.Contains(object.PodImages(spec), image) {
		return nil
	}
	for _, ref := range admit.PullSecrets(view, namespace, spec) {
		named = append(named, state.Key{Namespace: namespace, Name: ref.Name})
	}
	return named
}

// pullSecretsAhead returns the pull Secrets for an image that the node pre-pulls. They come from the Pods that will
// replace the node's current Pods.
func pullSecretsAhead(view state.Reader, name, image string) (named []state.Key, err error) {
	node, err := knownNode(view, name)
	if err != nil {
		return nil, forbidden("node " + name + " has not registered")
	}
	if !slices.Contains(object.WantedImages(node), image) {
		return nil, forbidden("no server has asked node " + name + " to pull image " + image)
	}
	for pod := range state.ListBy(view, tables.PodsByNode, name) {
		if spec := successor(view, pod); spec != nil {
			named = append(named, pullSecretsOf(view, pod.Namespace, spec, image)...)
		}
	}
	return named, nil
}

// successor returns the spec that Git declares for this Pod's replacement: the template of its workload or, for a Pod
// without an owner, its own manifest. It returns nil if Git declares neither.
func successor(view state.Reader, pod *corev1.Pod) *corev1.PodSpec {
	if metav1.GetControllerOfNoCopy(pod) == nil {
		return declaredSpec(view, pod)
	}
	_, top := tables.Owners(view, pod)
	if top == nil {
		return nil
	}
	spec, _ := object.PodSpec(top)
	return spec
}

// declaredSpec returns the spec that the repository declares for a Pod. The stored Pod keeps its old spec until it is
// replaced.
func declaredSpec(view state.Reader, pod *corev1.Pod) *corev1.PodSpec {
	key := state.Key{Namespace: pod.Namespace, Name: object.SourceName(object.KindOf(pod), pod.Name)}
	source, ok := state.Get[*object.Source](view, key)
	if !ok {
		return nil
	}
	var declared corev1.Pod
	if json.Unmarshal(source.Spec.Declared, &declared) != nil {
		return nil // written by another version of Mainstay
	}
	return &declared.Spec
}
