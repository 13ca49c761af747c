package docker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/registry"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/logins"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// listImagesTimeout bounds how long a pull waits for the list of images.
const listImagesTimeout = 30 * time.Second

// EnsureImage implements runtime.Runtime.
func (r *Runtime) EnsureImage(
	ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets,
) (string, error) {
	if policy != corev1.PullAlways {
		present, err := r.inspectImage(ctx, ref)
		if err == nil {
			if policy != corev1.PullNever { // callers also use Never just to ask whether the image is there
				r.pulled.use(present.ID)
			}
			return present.ID, nil
		}
		if !cerrdefs.IsNotFound(err) {
			return "", err
		}
		if policy == corev1.PullNever {
			return "", fmt.Errorf("image %s: %w", ref, runtime.ErrImageNeverPull)
		}
	}
	before, unlisted := r.imageNames(ctx)
	own := logins.Node{Config: r.config.RegistryConfig}
	pull := func(as registry.AuthConfig) error { return r.pull(ctx, ref, as) }
	if err := own.Pull(ctx, ref, logins.Secrets(secrets), pull); err != nil {
		return "", &runtime.ImageError{Image: ref, Err: err}
	}
	pulled, err := r.inspectImage(ctx, ref)
	if err != nil {
		return "", err
	}
	if unlisted == nil { // otherwise the image may have been there before, so it must not count as ours
		r.pulled.add(pulled.ID, shortName(ref), before)
	}
	r.pulled.use(pulled.ID)
	r.pulled.save()
	return pulled.ID, nil
}

// imageNames returns the tags and digests of every image on the engine, by ID. Concurrent calls share one listing,
// which can take seconds.
func (r *Runtime) imageNames(ctx context.Context) (map[string][]string, error) {
	ctx, cancel := within(ctx, listImagesTimeout, "list images")
	defer cancel()
	shared, err, _ := r.listing.Do("", func() (any, error) {
		list, err := r.cli().ImageList(ctx, image.ListOptions{All: true})
		names := make(map[string][]string, len(list))
		for i := range list {
			names[list[i].ID] = slices.Concat(list[i].RepoTags, list[i].RepoDigests)
		}
		return names, err
	})
	return shared.(map[string][]string), err
}

// forgetMissing updates the record of pulled images from a listing that began at the given time.
func (r *Runtime) forgetMissing(list []image.Summary, begun time.Time) {
	r.pulled.forget(begun, func(id string) bool {
		return !slices.ContainsFunc(list, func(i image.Summary) bool { return i.ID == id })
	})
	r.pulled.save()
}

func (r *Runtime) inspectImage(ctx context.Context, ref string) (image.InspectResponse, error) {
	ctx, cancel := within(ctx, readTimeout, "inspect image "+ref)
	defer cancel()
	found, err := r.cli().ImageInspect(ctx, ref)
	if err != nil {
		return found, fmt.Errorf("inspect image %s: %w", ref, because(ctx, err))
	}
	return found, nil
}

// pull returns when the engine has the image, or with an error when the pull makes no progress.
func (r *Runtime) pull(ctx context.Context, ref string, as registry.AuthConfig) error {
	credentials, err := registry.EncodeAuthConfig(as)
	if err != nil {
		return errors.New("credentials cannot be encoded") // err may quote them
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := watchPull(cancel)
	defer watch.timer.Stop()
	messages, err := r.cli().ImagePull(ctx, ref, image.PullOptions{RegistryAuth: credentials})
	if err != nil {
		return because(ctx, err)
	}
	err = streamError(messages, watch.note)
	return because(ctx, errors.Join(err, messages.Close()))
}
