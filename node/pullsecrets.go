package node

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// podSecrets fetches the Secrets that a Pod names for its images.
type podSecrets struct {
	fetch  runtime.PullSecrets // nil if the Pod names none
	failed bool                // the Secrets were needed but could not be fetched
}

// pullSecrets returns the Secrets that a Pod names, to be used for one of its images.
func (w *worker) pullSecrets(pod *corev1.Pod, image string) *podSecrets {
	asked := &podSecrets{}
	if len(pod.Spec.ImagePullSecrets) == 0 {
		return asked
	}
	fetch := w.secretsFor(link.PullRequest{Node: w.node, Image: image, Pod: &w.ref})
	asked.fetch = func(ctx context.Context) ([]corev1.Secret, error) {
		secrets, err := fetch(ctx)
		asked.failed = err != nil
		return secrets, err
	}
	return asked
}

// secretsAhead fetches the Secrets for an image that is pulled ahead of the Pods that need it.
func (t *tools) secretsAhead(image string) runtime.PullSecrets {
	return t.secretsFor(link.PullRequest{Node: t.node, Image: image})
}

func (t *tools) secretsFor(r link.PullRequest) runtime.PullSecrets {
	return func(ctx context.Context) ([]corev1.Secret, error) {
		got, err := t.client.PullSecrets(ctx, r)
		if apierrors.IsNotFound(err) {
			return nil, nil // the server is too old to support pull Secrets
		}
		return got.Secrets, err
	}
}
