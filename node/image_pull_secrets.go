package node

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// podSecrets fetches the Secrets in a Pod's imagePullSecrets.
type podSecrets struct {
	fetch  runtime.PullSecrets // nil if the Pod names none
	failed bool                // the Secrets were needed but could not be fetched
}

// pullSecrets returns a fetcher for the Pod's imagePullSecrets, for use with one of its images.
func (ip imagePuller) pullSecrets(pod *corev1.Pod, image string) *podSecrets {
	result := &podSecrets{}
	if len(pod.Spec.ImagePullSecrets) == 0 {
		return result
	}
	fetch := ip.secretsFor(nodeproto.PullRequest{Node: ip.node, Image: image, Pod: &ip.ref})
	result.fetch = func(ctx context.Context) ([]corev1.Secret, error) {
		secrets, err := fetch(ctx)
		result.failed = err != nil
		return secrets, err
	}
	return result
}

func (d *workerDeps) secretsFor(r nodeproto.PullRequest) runtime.PullSecrets {
	return func(ctx context.Context) ([]corev1.Secret, error) {
		got, err := d.client.PullSecrets(ctx, r)
		if apierrors.IsNotFound(err) {
			return nil, nil // the server is too old to support pull Secrets
		}
		return got.Secrets, err
	}
}
