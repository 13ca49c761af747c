package helper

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

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/images"
)

// pauseImage is the image of every sandbox. It holds one program and nothing else, and is built in memory, so no
// registry is needed. Its name contains a hash of its content, so it is never confused with the image of another
// version of Mainstay.
type pauseImage struct {
	Name    string
	archive []byte // for `docker load`
}

// NewPauseImage returns the sandbox image for an architecture, given by Go's name for it. The image is the same, byte
// for byte, wherever and whenever it is built.
func NewPauseImage(goarch string) (pauseImage, error) {
	program, err := PauseProgram(goarch)
	if err != nil {
		return pauseImage{}, fmt.Errorf("architecture %s is not supported: nodes run on amd64 and arm64", goarch)
	}
	layer, err := TarArchive([]TarFile{{"pause", program}})
	if err != nil {
		return pauseImage{}, err
	}
	config, err := json.Marshal(map[string]any{
		"architecture": goarch,
		"os":           "linux",
		"config":       map[string]any{"Entrypoint": []string{"/pause"}, "User": "65535:65535"},
		"rootfs":       map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + SHA256Hex(layer)}},
	})
	if err != nil {
		return pauseImage{}, err
	}
	img := pauseImage{Name: engine.PauseRepository + ":" + SHA256Hex(config)[:12]}
	manifest, err := json.Marshal([]map[string]any{{
		"Config":   "config.json",
		"RepoTags": []string{img.Name},
		"Layers":   []string{"layer.tar"},
	}})
	if err != nil {
		return pauseImage{}, err
	}
	img.archive, err = TarArchive([]TarFile{{"manifest.json", manifest}, {"config.json", config}, {"layer.tar", layer}})
	return img, err
}

// SHA256Hex returns a digest without its prefix.
func SHA256Hex(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// TarFile is a file in a tar archive.
type TarFile struct {
	Name    string
	Content []byte
}

// TarArchive returns an archive of files that are in memory.
func TarArchive(files []TarFile) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{
			Name:     f.Name,
			Mode:     0o555,
			Size:     int64(len(f.Content)),
			Typeflag: tar.TypeReg,
		}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.Content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// SandboxImage keeps the pause image on the engine.
type SandboxImage struct {
	pauseImage
	engine  *engine.Client
	loading sync.RWMutex           // held while the image is loaded
	knownID atomic.Pointer[string] // nil until use has looked it up
}

// Use calls create with the ID of the sandbox image. It looks the ID up only the first time, and after create has not
// found the image.
func (si *SandboxImage) Use(ctx context.Context, create func(id string) error) error {
	if known := si.knownID.Load(); known != nil {
		if err := create(*known); !cerrdefs.IsNotFound(err) {
			return err
		}
		si.knownID.Store(nil)
	}
	id, err := si.Ensure(ctx)
	if err != nil {
		return err
	}
	si.knownID.Store(&id)
	return create(id)
}

// Ensure returns the ID of the sandbox image, and loads the image if the engine lacks it. Lookups wait during a load,
// because containerd's image store lists an image before it is usable.
func (si *SandboxImage) Ensure(ctx context.Context) (string, error) {
	si.loading.RLock()
	found, err := si.engine.InspectImage(ctx, si.Name)
	si.loading.RUnlock()
	if !cerrdefs.IsNotFound(err) {
		return found.ID, err
	}
	si.loading.Lock()
	defer si.loading.Unlock()
	if found, err = si.engine.InspectImage(ctx, si.Name); !cerrdefs.IsNotFound(err) {
		return found.ID, err
	}
	if err := si.Load(context.WithoutCancel(ctx)); err != nil { // other callers wait for this load, too
		return "", err
	}
	found, err = si.engine.InspectImage(ctx, si.Name)
	return found.ID, err
}

// Load loads the sandbox image into the engine.
func (si *SandboxImage) Load(ctx context.Context) error {
	ctx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "load the sandbox image")
	defer cancel()
	response, err := si.engine.API().ImageLoad(ctx, bytes.NewReader(si.archive))
	if err != nil {
		return fmt.Errorf("load the sandbox image: %w", engine.CauseOr(ctx, err))
	}
	defer response.Body.Close()
	return images.ReadProgress(response.Body, func(images.Progress) {})
}

// RemoveAllVersions removes the sandbox images of all versions from the engine. An image that another cluster's
// container still uses is kept.
func (si *SandboxImage) RemoveAllVersions(ctx context.Context) error {
	ctx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "remove the sandbox image")
	defer cancel()
	ofAnyVersion := filters.NewArgs(filters.Arg("reference", engine.PauseRepository))
	images, err := si.engine.API().ImageList(ctx, image.ListOptions{Filters: ofAnyVersion})
	if err != nil {
		return fmt.Errorf("list the sandbox images: %w", engine.CauseOr(ctx, err))
	}
	var errs []error
	for _, found := range images {
		for _, name := range found.RepoTags {
			_, err := si.engine.API().ImageRemove(ctx, name, image.RemoveOptions{})
			if err != nil && !cerrdefs.IsNotFound(err) && !cerrdefs.IsConflict(err) {
				errs = append(errs, fmt.Errorf("remove image %s: %w", name, engine.CauseOr(ctx, err)))
			}
		}
	}
	return errors.Join(errs...)
}
