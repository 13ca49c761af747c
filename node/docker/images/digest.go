package images

import (
	"context"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// findImage returns the ID of the image of a reference. When a tag moves on, containerd's image store also takes the
// digest from the old image, but that digest is the image's ID there.
func (im *Manager) findImage(ctx context.Context, ref string) (id string, err error) {
	if object.IsBuiltImage(ref) {
		return im.engine.BuiltImageID(ctx, ref)
	}
	found, err := im.engine.InspectImage(ctx, ref)
	if _, digest, hasDigest := strings.Cut(ref, "@"); hasDigest && cerrdefs.IsNotFound(err) {
		if byID, idErr := im.engine.InspectImage(ctx, digest); idErr == nil {
			return byID.ID, nil
		}
	}
	return found.ID, err
}

// RegistryDigest returns the digest that an image has in the repository that a container's spec names, or "".
func (im *Manager) RegistryDigest(ctx context.Context, id string, spec *corev1.Container) string {
	if object.IsBuiltImage(spec.Image) {
		return "" // its name never changes its meaning
	}
	isPulled := spec.ImagePullPolicy == corev1.PullAlways || im.History.has(id) // a rebuild loses the history
	for _, name := range im.registryNames(ctx, id, isPulled) {
		if _, digest, _ := strings.Cut(name, "@"); sameRepository(name, spec.Image) {
			return digest
		}
	}
	return ""
}

// registryNames returns the references by digest under which an image can be pulled. containerd's image store also
// gives them to images that were built here, so there they count only if the image is known to have been pulled.
func (im *Manager) registryNames(ctx context.Context, id string, isPulled bool) []string {
	if names, known := im.digests.Load(id); known {
		return names.([]string)
	}
	settings := im.engine.Settings.Load()
	mayBeBuilt := settings == nil || settings.HasContainerdStore
	if mayBeBuilt && !isPulled {
		return nil
	}
	found, err := im.engine.InspectImage(ctx, id)
	if engine.IgnoreNotFound(err) != nil {
		return nil // the next listing asks again
	}
	names, _ := im.digests.LoadOrStore(id, found.RepoDigests)
	return names.([]string)
}
