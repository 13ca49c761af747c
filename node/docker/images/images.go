// Package images pulls, lists and removes the images of a Docker Engine. Start at Manager.
package images

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/client"
	"golang.org/x/sync/singleflight"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/registryauth"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// listImagesTimeout bounds how long a pull waits for the list of images.
const listImagesTimeout = 30 * time.Second

// Manager pulls, lists and removes the images of Pods.
type Manager struct {
	engine         *engine.Client
	RegistryConfig string // see registryauth.Node
	History        *pullHistory
	listing        singleflight.Group // of images, before a pull
	digests        sync.Map           // by image ID: the []string of references by digest that registries have for it
	BuiltInUse     sync.Map           // the names of the built images that this cluster has relied on
}

// New returns a Manager that records its pulls in dataDir.
func New(e *engine.Client, dataDir, registryConfig string) *Manager {
	return &Manager{engine: e, RegistryConfig: registryConfig, History: loadPullHistory(dataDir, e.Log)}
}

// EnsureImage implements runtime.Engine.
func (im *Manager) EnsureImage(
	ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets,
) (string, error) {
	id, err := im.ensureImage(ctx, ref, policy, secrets)
	if err == nil || ctx.Err() != nil || errors.Is(err, runtime.ErrImageNeverPull) ||
		errors.Is(err, runtime.ErrUnresponsive) {
		return id, err
	}
	// If the engine has stopped, the error is not about the image.
	if client.IsErrConnectionFailed(err) || im.engine.Reconnect(ctx) != nil {
		return "", fmt.Errorf("%w: %w", runtime.ErrUnresponsive, err)
	}
	return "", err
}

func (im *Manager) ensureImage(
	ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets,
) (string, error) {
	isBuilt := object.IsBuiltImage(ref)
	if policy != corev1.PullAlways || isBuilt {
		id, err := im.findImage(ctx, ref)
		if err == nil {
			if policy != corev1.PullNever { // callers also use Never just to check that the image is present
				im.History.MarkUsed(id)
			}
			if isBuilt {
				im.BuiltInUse.Store(ref, true)
			}
			return id, nil
		}
		if !cerrdefs.IsNotFound(err) {
			return "", err
		}
		if policy == corev1.PullNever {
			return "", fmt.Errorf("image %s: %w", ref, runtime.ErrImageNeverPull)
		}
	}
	if isBuilt {
		return "", &runtime.ImageError{Image: ref, Err: runtime.ErrNotBuilt}
	}
	before, listErr := im.namesByID(ctx)
	auth := registryauth.Node{Config: im.RegistryConfig}
	pull := func(credentials registry.AuthConfig) error { return im.pull(ctx, ref, credentials) }
	if err := auth.Pull(ctx, ref, registryauth.Secrets(secrets), pull); err != nil {
		return "", &runtime.ImageError{Image: ref, Err: err}
	}
	pulled, err := im.engine.InspectImage(ctx, ref)
	if err != nil {
		return "", err
	}
	im.digests.Store(pulled.ID, pulled.RepoDigests)
	if listErr == nil { // otherwise the image may have been there before, so it must not count as ours
		im.History.Add(pulled.ID, shortName(ref), before)
	}
	im.History.MarkUsed(pulled.ID)
	im.History.Save()
	return pulled.ID, nil
}

// namesByID returns the tags and digests of every image on the engine, by ID. Concurrent calls share one listing,
// which can take seconds.
func (im *Manager) namesByID(ctx context.Context) (map[string][]string, error) {
	ctx, cancel := engine.WithTimeout(ctx, listImagesTimeout, "list images")
	defer cancel()
	shared, err, _ := im.listing.Do("", func() (any, error) {
		list, err := im.engine.API().ImageList(ctx, image.ListOptions{All: true})
		names := make(map[string][]string, len(list))
		for i := range list {
			names[list[i].ID] = slices.Concat(list[i].RepoTags, list[i].RepoDigests)
		}
		return names, err
	})
	return shared.(map[string][]string), err
}

// ForgetMissing updates the record of pulled images from a listing that began at the given time.
func (im *Manager) forgetMissing(list []image.Summary, listedAt time.Time) {
	im.History.forget(listedAt, func(id string) bool {
		return !slices.ContainsFunc(list, func(i image.Summary) bool { return i.ID == id })
	})
	im.History.Save()
}

// pull returns when the engine has the image, or with an error when the pull makes no progress.
func (im *Manager) pull(ctx context.Context, ref string, credentials registry.AuthConfig) error {
	encoded, err := registry.EncodeAuthConfig(credentials)
	if err != nil {
		return errors.New("credentials cannot be encoded") // err may quote them
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := newPullWatchdog(cancel)
	defer watch.timer.Stop()
	messages, err := im.engine.API().ImagePull(ctx, ref, image.PullOptions{RegistryAuth: encoded})
	if err != nil {
		return engine.CauseOr(ctx, shortenPullError(err))
	}
	err = ReadProgress(messages, watch.observe)
	return engine.CauseOr(ctx, errors.Join(shortenPullError(err), messages.Close()))
}

// pullErrorPreamble matches what engines put before the cause of a failed pull. It only repeats the image's name, and
// would push the cause and our advice off the end of a status line.
var pullErrorPreamble = regexp.MustCompile(
	`^(Error response from daemon: )?(unknown: )?(failed to resolve reference "[^"]*": )?(failed to do request: )?`)

// shortenedError is an engine's error without pullErrorPreamble.
type shortenedError struct{ err error }

func (e shortenedError) Error() string { return pullErrorPreamble.ReplaceAllString(e.err.Error(), "") }
func (e shortenedError) Unwrap() error { return e.err }

func shortenPullError(err error) error {
	if err == nil {
		return nil
	}
	return shortenedError{err}
}

// Images implements runtime.Engine. It sets no timeout of its own: engines with containerd's image store take one to
// five seconds.
func (im *Manager) Images(ctx context.Context) ([]corev1.ContainerImage, error) {
	listedAt := time.Now()
	list, err := im.engine.API().ImageList(ctx, image.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list images: %w", engine.CauseOr(ctx, err))
	}
	im.forgetMissing(list, listedAt)
	var images []corev1.ContainerImage
	for _, i := range list {
		names := slices.DeleteFunc(slices.Concat(i.RepoDigests, i.RepoTags), func(name string) bool {
			isInternal := strings.HasPrefix(name, engine.PauseRepository) ||
				strings.HasPrefix(name, engine.IncomingRepository)
			return name == "<none>:<none>" || name == "<none>@<none>" || isInternal
		})
		if len(names) > 0 {
			images = append(images, corev1.ContainerImage{Names: names, SizeBytes: i.Size})
		}
	}
	return images, nil
}
