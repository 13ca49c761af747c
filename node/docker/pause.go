package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
)

// pauseRepository is the repository of the sandbox images of all versions of Mainstay.
const pauseRepository = "mainstay.dev/pause"

// pauseImage is the image of every sandbox. It holds one program and nothing else, and is built in memory, so no
// registry is needed. Its name contains a hash of its content, so it is never confused with the image of another
// version of Mainstay.
type pauseImage struct {
	name    string
	archive []byte // for `docker load`
}

// newPauseImage returns the sandbox image for an architecture, given by Go's name for it. The image is the same, byte
// for byte, wherever and whenever it is built.
func newPauseImage(goarch string) (pauseImage, error) {
	program, err := pauseProgram(goarch)
	if err != nil {
		return pauseImage{}, fmt.Errorf("architecture %s is not supported: nodes run on amd64 and arm64", goarch)
	}
	layer, err := tarArchive([]tarFile{{"pause", program}})
	if err != nil {
		return pauseImage{}, err
	}
	config, err := json.Marshal(map[string]any{
		"architecture": goarch,
		"os":           "linux",
		"config":       map[string]any{"Entrypoint": []string{"/pause"}, "User": "65535:65535"},
		"rootfs":       map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + sha256Hex(layer)}},
	})
	if err != nil {
		return pauseImage{}, err
	}
	img := pauseImage{name: pauseRepository + ":" + sha256Hex(config)[:12]}
	manifest, err := json.Marshal([]map[string]any{{
		"Config":   "config.json",
		"RepoTags": []string{img.name},
		"Layers":   []string{"layer.tar"},
	}})
	if err != nil {
		return pauseImage{}, err
	}
	img.archive, err = tarArchive([]tarFile{{"manifest.json", manifest}, {"config.json", config}, {"layer.tar", layer}})
	return img, err
}

func sha256Hex(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// tarFile is a file in a tar archive.
type tarFile struct {
	name    string
	content []byte
}

func tarArchive(files []tarFile) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{
			Name:     f.name,
			Mode:     0o555,
			Size:     int64(len(f.content)),
			Typeflag: tar.TypeReg,
		}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// sandboxImage keeps the pause image on the engine.
type sandboxImage struct {
	pauseImage
	engine  *engine
	loading sync.RWMutex           // held while the image is loaded
	knownID atomic.Pointer[string] // nil until use has looked it up
}

// use calls create with the ID of the sandbox image. It looks the ID up only the first time, and after create has not
// found the image.
func (si *sandboxImage) use(ctx context.Context, create func(id string) error) error {
	if known := si.knownID.Load(); known != nil {
		if err := create(*known); !cerrdefs.IsNotFound(err) {
			return err
		}
		si.knownID.Store(nil)
	}
	id, err := si.ensure(ctx)
	if err != nil {
		return err
	}
	si.knownID.Store(&id)
	return create(id)
}

// ensure returns the ID of the sandbox image, and loads the image if the engine lacks it. Lookups wait during a load,
// because containerd's image store lists an image before it is usable.
func (si *sandboxImage) ensure(ctx context.Context) (string, error) {
	si.loading.RLock()
	found, err := si.engine.inspectImage(ctx, si.name)
	si.loading.RUnlock()
	if !cerrdefs.IsNotFound(err) {
		return found.ID, err
	}
	si.loading.Lock()
	defer si.loading.Unlock()
	if found, err = si.engine.inspectImage(ctx, si.name); !cerrdefs.IsNotFound(err) {
		return found.ID, err
	}
	if err := si.load(context.WithoutCancel(ctx)); err != nil { // other callers wait for this load, too
		return "", err
	}
	found, err = si.engine.inspectImage(ctx, si.name)
	return found.ID, err
}

// load loads the sandbox image into the engine.
func (si *sandboxImage) load(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx, changeTimeout, "load the sandbox image")
	defer cancel()
	response, err := si.engine.cli().ImageLoad(ctx, bytes.NewReader(si.archive))
	if err != nil {
		return fmt.Errorf("load the sandbox image: %w", causeOr(ctx, err))
	}
	defer response.Body.Close()
	return readProgress(response.Body, func(progress) {})
}

// removeAllVersions removes the sandbox images of all versions from the engine. An image that another cluster's
// container still uses is kept.
func (si *sandboxImage) removeAllVersions(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx, changeTimeout, "remove the sandbox image")
	defer cancel()
	ofAnyVersion := filters.NewArgs(filters.Arg("reference", pauseRepository))
	images, err := si.engine.cli().ImageList(ctx, image.ListOptions{Filters: ofAnyVersion})
	if err != nil {
		return fmt.Errorf("list the sandbox images: %w", causeOr(ctx, err))
	}
	var errs []error
	for _, found := range images {
		for _, name := range found.RepoTags {
			_, err := si.engine.cli().ImageRemove(ctx, name, image.RemoveOptions{})
			if err != nil && !cerrdefs.IsNotFound(err) && !cerrdefs.IsConflict(err) {
				errs = append(errs, fmt.Errorf("remove image %s: %w", name, causeOr(ctx, err)))
			}
		}
	}
	return errors.Join(errs...)
}
