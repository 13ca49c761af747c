package images

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// UnusedImages implements runtime.Engine. The sandbox image is loaded, never pulled, so it is never listed.
func (im *Manager) UnusedImages(ctx context.Context, needed []string) ([]runtime.UnusedImage, error) {
	records := im.History.all()
	if len(records) == 0 {
		return nil, nil
	}
	used, err := im.UsedByContainers(ctx)
	if err != nil {
		return nil, err
	}
	wanted := map[string]bool{}
	for _, ref := range needed {
		wanted[ref] = true // the reference may be an image ID
		wanted[shortName(ref)] = true
	}
	var unused []runtime.UnusedImage
	for id, record := range records {
		if used[id] || wanted[id] {
			continue
		}
		names, owned, err := im.ownedNames(ctx, id, record)
		if err != nil {
			return nil, err
		}
		if owned && !slices.ContainsFunc(names, func(name string) bool { return wanted[shortName(name)] }) {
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

// UsedByContainers returns the IDs of the images that any container on the engine uses, including stopped containers
// and containers that Mainstay did not create.
func (im *Manager) UsedByContainers(ctx context.Context) (map[string]bool, error) {
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "list all containers")
	list, err := im.engine.API().ContainerList(ctx, container.ListOptions{All: true})
	if err := endCall(err); err != nil {
		return nil, err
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

// ownedNames returns the tags and digests of an image that Mainstay has pulled. owned is false if the image is gone, or
// if somebody else has tagged it or pulled it from another repository.
func (im *Manager) ownedNames(
	ctx context.Context, id string, record pullRecord,
) (names []string, owned bool, _ error) {
	inspectedAt := time.Now()
	found, err := im.engine.InspectImage(ctx, id)
	if cerrdefs.IsNotFound(err) {
		im.History.forget(inspectedAt, func(other string) bool { return other == id })
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	foreignTag := func(tag string) bool { return !slices.Contains(record.Names, shortName(tag)) }
	foreignDigest := func(digest string) bool { // pulling a tag also adds its digest
		return !slices.ContainsFunc(record.Names, func(own string) bool { return sameRepository(own, digest) })
	}
	owned = !slices.ContainsFunc(found.RepoTags, foreignTag) && !slices.ContainsFunc(found.RepoDigests, foreignDigest)
	return slices.Concat(found.RepoTags, found.RepoDigests), owned, nil
}

// RemoveUnusedImage implements runtime.Engine.
func (im *Manager) RemoveUnusedImage(ctx context.Context, unused runtime.UnusedImage) error {
	if err := im.removeUnusedImage(ctx, unused); err != nil {
		return fmt.Errorf("remove image %s: %w", unused.ID, err)
	}
	return nil
}

func (im *Manager) removeUnusedImage(ctx context.Context, unused runtime.UnusedImage) error {
	defer im.History.Save()
	used, err := im.UsedByContainers(ctx)
	if err != nil {
		return err
	}
	record := im.History.all()[unused.ID]
	names, owned, err := im.ownedNames(ctx, unused.ID, record)
	if err != nil {
		return err
	}
	if !owned || used[unused.ID] || !record.Used.Equal(unused.Used) {
		return runtime.ErrImageInUse
	}
	// The last step names the image by its ID and is not forced, so the engine rejects the removal if a container, a
	// tag or a child image has appeared in the meantime.
	for _, name := range append(namesToUntag(names), unused.ID) {
		err := im.engine.RemoveImage(ctx, name)
		if cerrdefs.IsConflict(err) {
			return runtime.ErrImageInUse
		}
		if engine.IgnoreNotFound(err) != nil {
			return err
		}
	}
	im.History.forget(time.Now(), func(id string) bool { return id == unused.ID })
	return nil
}

// namesToUntag returns the names that must be removed before the engine can remove an image by its ID: all but the
// first name and the digests in its repository.
func namesToUntag(names []string) (extra []string) {
	for _, name := range names {
		if name != names[0] && !(strings.Contains(name, "@") && sameRepository(name, names[0])) {
			extra = append(extra, name)
		}
	}
	return extra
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
