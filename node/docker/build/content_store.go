package build

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	goruntime "runtime"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// contentStore is the directory in which containerd keeps each blob under its digest. The engine's API has no way to
// read one blob: it exports the whole image, including a base that may be a thousand times larger than what is needed.
type contentStore string

// contentStore returns that of the engine, or "" if it has none.
func (b *Builder) contentStore() contentStore {
	settings := b.engine.CurrentSettings()
	if !settings.HasContainerdStore {
		return ""
	}
	return contentStore(filepath.Join(filepath.Dir(settings.ImageDir), "io.containerd.content.v1.content"))
}

func (s contentStore) open(blob digest.Digest) (*os.File, error) {
	if s == "" || blob.Validate() != nil {
		return nil, os.ErrNotExist
	}
	return os.Open(filepath.Join(string(s), blobsDir, blob.Encoded()))
}

// manifests returns the manifests at or below a blob that are for this platform, and whose blobs are all in the store.
func (s contentStore) manifests(blob digest.Digest) (found []ocispec.Manifest) {
	file, err := s.open(blob)
	if err != nil {
		return nil
	}
	defer file.Close()
	var content struct {
		ocispec.Manifest
		Manifests []ocispec.Descriptor // if it is an index
	}
	if json.NewDecoder(io.LimitReader(file, maxConfigSize)).Decode(&content) != nil {
		return nil
	}
	for _, child := range content.Manifests {
		if child.Platform == nil || child.Platform.Architecture == goruntime.GOARCH {
			found = append(found, s.manifests(child.Digest)...)
		}
	}
	for _, part := range blobsOf(content.Manifest) {
		file, err := s.open(part.Digest)
		if err != nil {
			return found
		}
		file.Close()
	}
	return append(found, content.Manifest)
}

func blobsOf(m ocispec.Manifest) []ocispec.Descriptor {
	return append([]ocispec.Descriptor{m.Config}, m.Layers...)
}

// walk is like Builder.walkImage, but reads only what visit reads.
func (s contentStore) walk(m ocispec.Manifest, visit visitFunc) error {
	var names []string
	for _, blob := range blobsOf(m) {
		file, err := s.open(blob.Digest)
		if err != nil {
			return err
		}
		name := blobsDir + blob.Digest.Encoded()
		names = append(names, name)
		done, err := visit(&tar.Header{Name: name, Size: blob.Size}, file)
		if err := errors.Join(err, file.Close()); done || err != nil {
			return err
		}
	}
	saved, err := json.Marshal([]savedManifest{{Config: names[0], Layers: names[1:]}})
	if err != nil {
		return err
	}
	done, err := visit(&tar.Header{Name: "manifest.json", Size: int64(len(saved))}, bytes.NewReader(saved))
	if err == nil && !done {
		return errIncomplete
	}
	return err
}
