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

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
)

// pauseRepository is the repository of the sandbox images of all versions of Mainstay.
const pauseRepository = "mainstay.dev/pause"

// pauseImage is the image of every sandbox. It holds one program and nothing else, and is made in memory, so no
// registry is needed. Its name contains a hash of its content, so it is never confused with the image of another
// version of Mainstay.
type pauseImage struct {
	name    string
	archive []byte // for `docker load`
}

// newPauseImage returns the sandbox image for an architecture, given by Go's name for it. The image is the same, byte
// for byte, wherever and whenever it is made.
func newPauseImage(goarch string) (pauseImage, error) {
	program, err := pauseProgram(goarch)
	if err != nil {
		return pauseImage{}, fmt.Errorf("there is no sandbox program for %s: nodes run on amd64 and arm64", goarch)
	}
	layer, err := pack([]packed{{"pause", program}})
	if err != nil {
		return pauseImage{}, err
	}
	config, err := json.Marshal(map[string]any{
		"architecture": goarch,
		"os":           "linux",
		"config":       map[string]any{"Entrypoint": []string{"/pause"}, "User": "65535:65535"},
		"rootfs":       map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + hash(layer)}},
	})
	if err != nil {
		return pauseImage{}, err
	}
	img := pauseImage{name: pauseRepository + ":" + hash(config)[:12]}
	manifest, err := json.Marshal([]map[string]any{{
		"Config":   "config.json",
		"RepoTags": []string{img.name},
		"Layers":   []string{"layer.tar"},
	}})
	if err != nil {
		return pauseImage{}, err
	}
	img.archive, err = pack([]packed{{"manifest.json", manifest}, {"config.json", config}, {"layer.tar", layer}})
	return img, err
}

func hash(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// packed is a file in a tar archive.
type packed struct {
	name    string
	content []byte
}

func pack(files []packed) ([]byte, error) {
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

// loadPause loads the sandbox image into the engine.
func (r *Runtime) loadPause(ctx context.Context) error {
	ctx, cancel := within(ctx, changeTimeout, "load the sandbox image")
	defer cancel()
	answer, err := r.cli().ImageLoad(ctx, bytes.NewReader(r.pause.archive))
	if err != nil {
		return fmt.Errorf("load the sandbox image: %w", err)
	}
	defer answer.Body.Close()
	return streamError(answer.Body, func(progress) {})
}

// removePause removes the sandbox images of all versions from the engine. An image that another cluster's container
// still uses is kept.
func (r *Runtime) removePause(ctx context.Context) error {
	ctx, cancel := within(ctx, changeTimeout, "remove the sandbox image")
	defer cancel()
	ofAnyVersion := filters.NewArgs(filters.Arg("reference", pauseRepository))
	images, err := r.cli().ImageList(ctx, image.ListOptions{Filters: ofAnyVersion})
	if err != nil {
		return fmt.Errorf("list the sandbox images: %w", because(ctx, err))
	}
	var errs []error
	for _, found := range images {
		for _, name := range found.RepoTags {
			_, err := r.cli().ImageRemove(ctx, name, image.RemoveOptions{})
			if err != nil && !cerrdefs.IsNotFound(err) && !cerrdefs.IsConflict(err) {
				errs = append(errs, fmt.Errorf("remove image %s: %w", name, because(ctx, err)))
			}
		}
	}
	return errors.Join(errs...)
}
