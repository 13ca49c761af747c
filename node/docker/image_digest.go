package docker

import (
	"context"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
)

// findImage inspects the image of a reference. When a tag moves on, containerd's image store also takes the digest from
// the old image, but that digest is the image's ID there.
func (im *imageManager) findImage(ctx context.Context, ref string) (image.InspectResponse, error) {
	found, err := im.engine.inspectImage(ctx, ref)
	if _, digest, hasDigest := strings.Cut(ref, "@"); hasDigest && cerrdefs.IsNotFound(err) {
		if byID, idErr := im.engine.inspectImage(ctx, digest); idErr == nil {
			return byID, nil
		}
	}
	return found, err
}

// registryDigest returns the digest that an image has in the repository of ref, or "".
func (im *imageManager) registryDigest(ctx context.Context, id, ref string) string {
	for _, name := range im.registryNames(ctx, id) {
		if _, digest, _ := strings.Cut(name, "@"); sameRepository(name, ref) {
			return digest
		}
	}
	return ""
}

// registryNames returns the references by digest under which an image can be pulled. containerd's image store also
// gives them to images that were built here, so there only Mainstay's own pulls count.
func (im *imageManager) registryNames(ctx context.Context, id string) []string {
	if names, known := im.digests.Load(id); known {
		return names.([]string)
	}
	settings := im.engine.settings.Load()
	mayBeBuilt := settings == nil || settings.hasContainerdStore
	if mayBeBuilt && !im.history.has(id) {
		return nil
	}
	found, err := im.engine.inspectImage(ctx, id)
	if ignoreNotFound(err) != nil {
		return nil // the next listing asks again
	}
	names, _ := im.digests.LoadOrStore(id, found.RepoDigests)
	return names.([]string)
}
