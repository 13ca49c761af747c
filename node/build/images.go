package build

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// discardRetryInterval is how often the node tries again to delete an image that is in use.
const discardRetryInterval = time.Minute

// Images returns the entries of the built images for the Node's status, without asking the engine.
func (r *Runner) Images() (entries []corev1.ContainerImage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, image := range r.images {
		entries = append(entries, object.BuiltImageEntry(image.Name, image.Digest, image.Bytes))
	}
	return entries
}

// ListImages asks the engine which built images it has. After an error, the old list stays.
func (r *Runner) ListImages(ctx context.Context) error {
	select {
	case r.listing <- struct{}{}:
		defer func() { <-r.listing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for {
		r.mu.Lock()
		changes := r.changes
		r.mu.Unlock()
		images, err := r.cfg.Runtime.BuiltImages(ctx)
		if err != nil || r.setImages(images, changes) {
			return err
		}
	}
}

// setImages stores a list, and reports whether it has. It refuses one that began before the last change.
func (r *Runner) setImages(images []runtime.BuiltImage, changes int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if changes != r.changes {
		return false
	}
	if !slices.Equal(images, r.images) {
		r.images = images
		r.changes++
		r.imagesChanged.Send()
	}
	return true
}

// DropMissingImages removes from the list the images that somebody has deleted. It is far quicker than ListImages. A
// rollout trusts the list, and would otherwise stop a Pod for an image that is gone (P6).
func (r *Runner) DropMissingImages(ctx context.Context) {
	r.mu.Lock()
	images, changes := slices.Clone(r.images), r.changes
	r.mu.Unlock()
	present := slices.DeleteFunc(slices.Clone(images), func(image runtime.BuiltImage) bool {
		_, err := r.cfg.Runtime.ImageLayers(ctx, image.Name)
		return errors.Is(err, runtime.ErrNotBuilt)
	})
	if len(present) < len(images) && !r.setImages(present, changes) && ctx.Err() == nil {
		r.DropMissingImages(ctx)
	}
}

// addImage lists a new image without asking the engine, which would delay the rollout. The next list has its size.
func (r *Runner) addImage(name, digest string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes++
	i, isListed := slices.BinarySearchFunc(r.images, name, func(image runtime.BuiltImage, name string) int {
		return cmp.Compare(image.Name, name)
	})
	if !isListed {
		r.images = slices.Insert(r.images, i, runtime.BuiltImage{Name: name})
	}
	r.images[i].Digest = digest
	r.imagesChanged.Send()
}

func (r *Runner) isListed(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.images, func(image runtime.BuiltImage) bool { return image.Name == name })
}

// MustKeep reports whether a built image must stay even if the disk is full. No registry has it, so that holds for
// every one until a server has said which to keep.
func (r *Runner) MustKeep(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.polled || slices.Contains(r.work.Keep, name)
}

// runDiscards deletes the images that the servers discard, until ctx is done.
func (r *Runner) runDiscards(ctx context.Context, agent Agent) {
	var retry <-chan time.Time
	for r.wakeDiscards.WaitOr(ctx, retry) {
		retry = nil
		for _, name := range r.Work().Discard {
			err := r.discard(ctx, name, agent)
			if err != nil {
				retry = time.After(discardRetryInterval)
			}
			if err != nil && !errors.Is(err, runtime.ErrImageInUse) && ctx.Err() == nil {
				r.cfg.Log.Warn("cannot remove a built image", "image", name, "err", err)
			}
		}
	}
}

// discard deletes an image once for each time that the servers begin to list it. So a copy that has replaced a wrong
// one is safe while they learn of it.
func (r *Runner) discard(ctx context.Context, name string, agent Agent) error {
	r.mu.Lock()
	isDue := slices.Contains(r.work.Discard, name) && !slices.Contains(r.discarded, name)
	r.mu.Unlock()
	if !isDue {
		return nil
	}
	if slices.Contains(agent.PodImages(), name) {
		return runtime.ErrImageInUse // its container may not exist yet
	}
	if err := r.cfg.Runtime.RemoveBuiltImage(ctx, name); err != nil {
		return err
	}
	if err := r.ListImages(ctx); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.work.Discard, name) {
		r.discarded = append(r.discarded, name)
	}
	r.cfg.Log.Debug("built image removed", "image", name)
	return nil
}
