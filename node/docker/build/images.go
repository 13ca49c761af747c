package build

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// labelBuild holds the name of a built image. An image that is based on it inherits the label, but not the name.
	labelBuild = "mainstay.dev/build"
)

// isOwn reports whether this cluster has built the image with a name and labels.
func (b *Builder) isOwn(name string, labels map[string]string) bool {
	return labels[engine.LabelCluster] == b.engine.Cluster && labels[labelBuild] == name
}

// builtNames returns those of an image's tags that object.BuiltImage may have returned.
func builtNames(tags []string) []string {
	return slices.DeleteFunc(slices.Clone(tags), func(tag string) bool {
		_, _, ok := object.ParseBuiltImage(tag)
		return !ok
	})
}

// ListImages lists the images whose repository matches a pattern, or all for "".
func (b *Builder) ListImages(ctx context.Context, pattern string) ([]image.Summary, error) {
	ctx, endCall := engine.BeginCall(ctx, engine.ReadTimeout, "list images")
	matching := filters.NewArgs()
	if pattern != "" {
		matching.Add("reference", pattern)
	}
	list, err := b.engine.API().ImageList(ctx, image.ListOptions{Filters: matching})
	return list, endCall(err)
}

// BuiltImages implements runtime.Engine. It lists another cluster's image only once this cluster relies on it.
func (b *Builder) BuiltImages(ctx context.Context) (images []runtime.BuiltImage, _ error) {
	known := b.state.imageIDs()
	list, err := b.ListImages(ctx, object.BuiltImageHost+"/*")
	if err != nil {
		return nil, err
	}
	for _, found := range list {
		known = slices.DeleteFunc(known, func(id string) bool { return id == found.ID })
		for _, name := range builtNames(found.RepoTags) {
			if _, isUsed := b.images.BuiltInUse.Load(name); !isUsed && !b.isOwn(name, found.Labels) {
				continue
			}
			digest, err := b.configDigest(ctx, found.ID)
			if cerrdefs.IsNotFound(err) || errors.Is(err, errIncomplete) {
				continue
			}
			if err != nil {
				return nil, err
			}
			images = append(images, runtime.BuiltImage{Name: name, Digest: digest, Bytes: found.Size})
		}
	}
	b.state.forgetImages(known)
	slices.SortFunc(images, func(a, b runtime.BuiltImage) int { return cmp.Compare(a.Name, b.Name) })
	return images, nil
}

// HasContainerdStore reports whether the engine keeps its images in containerd's image store.
func (b *Builder) hasContainerdStore(ctx context.Context) (bool, error) {
	if settings := b.engine.Settings.Load(); settings != nil {
		return settings.HasContainerdStore, nil
	}
	info, err := b.engine.Info(ctx)
	return engine.UsesContainerdStore(&info), err
}

// configDigest returns the digest of an image's configuration.
func (b *Builder) configDigest(ctx context.Context, id string) (string, error) {
	if known := b.state.image(id); known.Digest != "" {
		return known.Digest, nil
	}
	if hasContainerd, err := b.hasContainerdStore(ctx); err != nil || !hasContainerd {
		return id, err
	}
	content, err := b.contentOf(ctx, id)
	return content.Digest, err
}

// temporaryName returns a new name for an image. release removes it, even after ctx has ended.
func (b *Builder) temporaryName(ctx context.Context) (name string, release func()) {
	name = engine.IncomingRepository + ":" + b.owner + "-" + strings.ToLower(rand.Text())
	b.incoming.Store(name, true)
	return name, func() {
		_ = b.untag(context.WithoutCancel(ctx), name) // removeLeftovers tries again
		b.incoming.Delete(name)
	}
}

// untag removes a name, and its image if that has no other.
func (b *Builder) untag(ctx context.Context, name string) error {
	err := b.engine.RemoveImage(ctx, name)
	if cerrdefs.IsConflict(err) {
		return fmt.Errorf("remove image %s: %w", name, runtime.ErrImageInUse)
	}
	return engine.IgnoreNotFound(err)
}

// publish gives a complete image its name, unless another has it. It returns the digest of the image with that name.
func (b *Builder) publish(ctx context.Context, id, name string, content imageContent) (string, error) {
	b.images.BuiltInUse.Store(name, true)
	other, err := b.engine.InspectImage(ctx, name)
	if err == nil {
		return b.configDigest(ctx, other.ID)
	}
	if !cerrdefs.IsNotFound(err) {
		return "", err
	}
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "tag image "+name)
	if err := endCall(b.engine.API().ImageTag(ctx, id, name)); err != nil {
		return "", err
	}
	b.state.setImage(id, content)
	b.images.History.Add(id, name, nil)
	b.images.History.Save()
	return content.Digest, nil
}

// RemoveBuiltImage implements runtime.Engine.
func (b *Builder) RemoveBuiltImage(ctx context.Context, name string) error {
	found, err := b.engine.InspectImage(ctx, name)
	if err != nil {
		return engine.IgnoreNotFound(err)
	}
	b.images.BuiltInUse.Delete(name)
	if found.Config == nil || !b.isOwn(name, found.Config.Labels) {
		return nil
	}
	used, err := b.images.UsedByContainers(ctx)
	if err != nil {
		return err
	}
	if used[found.ID] {
		return runtime.ErrImageInUse
	}
	return b.untag(ctx, name)
}

// removeLeftovers removes the temporary names that an interrupted build or copy has left.
func (b *Builder) removeLeftovers(ctx context.Context) error {
	list, err := b.ListImages(ctx, engine.IncomingRepository)
	errs := []error{err}
	for _, found := range list {
		for _, name := range found.RepoTags {
			_, isActive := b.incoming.Load(name)
			if isActive || !strings.HasPrefix(name, engine.IncomingRepository+":"+b.owner) {
				continue
			}
			b.checking.Lock()
			errs = append(errs, b.helpers.RemoveNamed(ctx, b.owner), b.untag(ctx, name))
			b.checking.Unlock()
		}
	}
	return errors.Join(errs...)
}

// ImageLayers implements runtime.Engine.
func (b *Builder) ImageLayers(ctx context.Context, name string) ([]string, error) {
	found, err := b.engine.InspectImage(ctx, name)
	if cerrdefs.IsNotFound(err) {
		err = runtime.ErrNotBuilt
	}
	return found.RootFS.Layers, err
}
