package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// UnusedImages implements runtime.Runtime. The sandbox image is loaded, never pulled, so it is never listed.
func (r *Runtime) UnusedImages(ctx context.Context, needed []string) ([]runtime.UnusedImage, error) {
	records := r.pulled.all()
	if len(records) == 0 {
		return nil, nil
	}
	used, err := r.imagesOfContainers(ctx)
	if err != nil {
		return nil, err
	}
	wanted := map[string]bool{}
	for _, ref := range needed {
		wanted[ref] = true // it may be an ID
		wanted[shortName(ref)] = true
	}
	var unused []runtime.UnusedImage
	for id, record := range records {
		if used[id] || wanted[id] {
			continue
		}
		names, ours, err := r.namesOfOwn(ctx, id, record)
		if err != nil {
			return nil, err
		}
		if ours && !slices.ContainsFunc(names, func(name string) bool { return wanted[shortName(name)] }) {
			unused = append(unused, runtime.UnusedImage{
				ID:     id,
				Names:  names,
				Pulled: record.Pulled,
				Used:   record.Used,
			})
		}
	}
	slices.SortFunc(unused, func(a, b runtime.UnusedImage) int {
		return cmp.Or(a.Used.Compare(b.Used), cmp.Compare(a.ID, b.ID))
	})
	return unused, nil
}

// imagesOfContainers returns the IDs of the images that any container on the engine uses, whoever created it and
// whether it runs or not.
func (r *Runtime) imagesOfContainers(ctx context.Context) (map[string]bool, error) {
	ctx, cancel := within(ctx, changeTimeout, "list all containers")
	defer cancel()
	list, err := r.cli().ContainerList(ctx, container.ListOptions{All: true})
	if err != nil {
		return nil, fmt.Errorf("list all containers: %w", because(ctx, err))
	}
	used := map[string]bool{}
	for i := range list {
		used[list[i].ImageID] = true
		for _, m := range list[i].Mounts {
			if m.Type == mount.TypeImage {
				used[m.Name] = true
			}
		}
	}
	return used, nil
}

// namesOfOwn returns the tags and digests of an image that Mainstay has pulled. ours is false if the image is gone, or
// if somebody else has tagged it or pulled it from another repository.
func (r *Runtime) namesOfOwn(ctx context.Context, id string, record pulledImage) (names []string, ours bool, _ error) {
	asked := time.Now()
	found, err := r.inspectImage(ctx, id)
	if cerrdefs.IsNotFound(err) {
		r.pulled.forget(asked, func(other string) bool { return other == id })
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	foreignTag := func(tag string) bool { return !slices.Contains(record.Names, shortName(tag)) }
	foreignDigest := func(digest string) bool { // pulling a tag also adds its digest
		return !slices.ContainsFunc(record.Names, func(own string) bool { return sameRepository(own, digest) })
	}
	ours = !slices.ContainsFunc(found.RepoTags, foreignTag) && !slices.ContainsFunc(found.RepoDigests, foreignDigest)
	return slices.Concat(found.RepoTags, found.RepoDigests), ours, nil
}

// RemoveUnusedImage implements runtime.Runtime.
func (r *Runtime) RemoveUnusedImage(ctx context.Context, unused runtime.UnusedImage) error {
	if err := r.removeUnusedImage(ctx, unused); err != nil {
		return fmt.Errorf("remove image %s: %w", unused.ID, err)
	}
	return nil
}

func (r *Runtime) removeUnusedImage(ctx context.Context, unused runtime.UnusedImage) error {
	defer r.pulled.save()
	used, err := r.imagesOfContainers(ctx)
	if err != nil {
		return err
	}
	record := r.pulled.all()[unused.ID]
	names, ours, err := r.namesOfOwn(ctx, unused.ID, record)
	if err != nil {
		return err
	}
	if !ours || used[unused.ID] || !record.Used.Equal(unused.Used) {
		return runtime.ErrImageInUse
	}
	ctx, cancel := within(ctx, changeTimeout, "remove image "+unused.ID)
	defer cancel()
	// The last step names the image by its ID and does not force. So the engine refuses if a container, a tag or a
	// child image has appeared in the meantime.
	for _, name := range append(surplusNames(names), unused.ID) {
		_, err := r.cli().ImageRemove(ctx, name, image.RemoveOptions{})
		if cerrdefs.IsConflict(err) {
			return runtime.ErrImageInUse
		}
		if ignoreGone(err) != nil {
			return because(ctx, err)
		}
	}
	r.pulled.forget(time.Now(), func(id string) bool { return id == unused.ID })
	return nil
}

// surplusNames returns the names to remove before the engine agrees to remove an image by its ID: all but the first
// name and the digests in its repository.
func surplusNames(names []string) (surplus []string) {
	for _, name := range names {
		if name != names[0] && !(strings.Contains(name, "@") && sameRepository(name, names[0])) {
			surplus = append(surplus, name)
		}
	}
	return surplus
}

// shortName returns an image reference as the engine lists it: without docker.io, and with either a tag or a digest.
func shortName(ref string) string {
	named, err := reference.ParseDockerRef(ref)
	if err != nil {
		return ref
	}
	return reference.FamiliarString(named)
}

// sameRepository reports whether two image references differ at most in their tags and digests.
func sameRepository(a, b string) bool {
	first, errFirst := reference.ParseNormalizedNamed(a)
	second, errSecond := reference.ParseNormalizedNamed(b)
	return errFirst == nil && errSecond == nil && first.Name() == second.Name()
}

// RemoveEmptyDirs implements runtime.Runtime.
func (r *Runtime) RemoveEmptyDirs(_ context.Context, p *corev1.Pod) error {
	defer r.pods.lock(string(p.UID))()
	dir, err := r.podDir(string(p.UID))
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range emptyDirsOnDisk(p) {
		if err := removeFiles(filepath.Join(dir, volumesDir, name)); err != nil {
			errs = append(errs, fmt.Errorf("remove volume %s of pod %s: %w", name, podName(p), err))
		}
	}
	return errors.Join(errs...)
}
