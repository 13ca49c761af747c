package runtimetest

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// recordPull records that an image is being pulled. The caller holds mu.
func (f *Fake) recordPull(ref, id string) {
	if !f.images[ref] {
		f.pulled[ref] = runtime.UnusedImage{ID: id, Names: []string{ref}, Pulled: time.Now()}
	}
}

// UnusedImages implements runtime.Engine. A Fake counts an image as last used when it was pulled.
func (f *Fake) UnusedImages(ctx context.Context, needed []string) ([]runtime.UnusedImage, error) {
	if err := f.recordCall(ctx, Call{Method: "UnusedImages"}); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var unused []runtime.UnusedImage
	for ref, image := range f.pulled {
		if f.images[ref] && !slices.Contains(needed, ref) && !f.hasContainerOf(image.ID) {
			image.Used = image.Pulled
			unused = append(unused, image)
		}
	}
	slices.SortFunc(unused, func(a, b runtime.UnusedImage) int {
		return cmp.Or(a.Used.Compare(b.Used), cmp.Compare(a.ID, b.ID))
	})
	return unused, nil
}

// hasContainerOf reports whether a container was created from an image. The caller holds mu.
func (f *Fake) hasContainerOf(imageID string) bool {
	for _, pod := range f.pods {
		if slices.ContainsFunc(pod.containers, func(c *fakeContainer) bool { return c.ImageID == imageID }) {
			return true
		}
	}
	return false
}

// RemoveUnusedImage implements runtime.Engine.
func (f *Fake) RemoveUnusedImage(ctx context.Context, image runtime.UnusedImage) error {
	ref := image.Names[0]
	if err := f.recordCall(ctx, Call{Method: "RemoveUnusedImage", Image: ref}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasContainerOf(image.ID) {
		return runtime.ErrImageInUse
	}
	delete(f.pulled, ref)
	delete(f.images, ref)
	f.emit(runtime.Event{Images: true, IsRemoval: true})
	return nil
}

// RemoveEmptyDirs implements runtime.Engine.
func (f *Fake) RemoveEmptyDirs(ctx context.Context, p *corev1.Pod) error {
	if err := f.recordCall(ctx, Call{Method: "RemoveEmptyDirs", UID: p.UID}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.diskUse, p.UID)
	return nil
}
