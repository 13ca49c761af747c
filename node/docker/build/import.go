package build

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/container"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/docker/images"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// layerEntry matches the name of a layer between nodes. The groups are its two digests.
var layerEntry = regexp.MustCompile(`^` + layersDir + `/([0-9a-f]{64})/([0-9a-f]{64})$`)

// loadError is the engine's refusal of an archive that has arrived whole.
type loadError struct{ error }

// ImportImage implements runtime.Engine.
func (b *Builder) ImportImage(ctx context.Context, source runtime.ImageSource) error {
	have, err := b.localLayers(ctx, source.Layers)
	if err != nil {
		return err
	}
	err = b.importImage(ctx, source, have)
	if _, isRefused := errors.AsType[loadError](err); isRefused && len(have) > 0 {
		err = b.importImage(ctx, source, nil) // the image with those layers may have been removed meanwhile
	}
	return engine.CauseOr(ctx, err)
}

// localLayers returns the lowest of the layers, as far as the engine has them. An image in containerd's image store
// must name the very blobs that the engine has, or it could run but not be copied again.
func (b *Builder) localLayers(ctx context.Context, layers []string) ([]ocispec.Descriptor, error) {
	id, count, err := b.closestImage(ctx, object.BuiltImageHost+"/*", layers)
	if err == nil && count == 0 {
		id, count, err = b.closestImage(ctx, "", layers) // perhaps the base image; this takes seconds
	}
	if err != nil || count == 0 {
		return nil, err
	}
	hasContainerd, err := b.hasContainerdStore(ctx)
	if err != nil {
		return nil, err
	}
	if !hasContainerd {
		var have []ocispec.Descriptor
		for _, layer := range layers[:count] {
			blob := ocispec.Descriptor{MediaType: ocispec.MediaTypeImageLayer, Digest: digest.Digest(layer)}
			have = append(have, blob)
		}
		return have, nil
	}
	content, _ := b.contentOf(ctx, id) // without it, all layers are copied
	return content.Blobs[:min(count, len(content.Blobs))], nil
}

// closestImage returns the image that begins with the most of the layers, and how many those are.
func (b *Builder) closestImage(ctx context.Context, pattern string, layers []string) (id string, count int, _ error) {
	list, err := b.ListImages(ctx, pattern)
	if err != nil {
		return "", 0, err
	}
	for _, listed := range list {
		found, err := b.engine.InspectImage(ctx, listed.ID)
		if engine.IgnoreNotFound(err) != nil {
			return "", 0, err
		}
		shared := 0
		for shared < min(len(layers), len(found.RootFS.Layers)) && layers[shared] == found.RootFS.Layers[shared] {
			shared++
		}
		if shared > count {
			id, count = listed.ID, shared
		}
	}
	return id, count, nil
}

// importImage copies an image whose lowest layers the engine has.
func (b *Builder) importImage(ctx context.Context, source runtime.ImageSource, have []ocispec.Descriptor) error {
	received, err := source.Open(ctx, len(have))
	if err != nil {
		return err
	}
	defer received.Close()
	temporary, release := b.temporaryName(ctx)
	defer release()
	layout := imageLayout{source: source, name: temporary, layers: slices.Clone(have)}
	archive, w := io.Pipe()
	var converting sync.WaitGroup
	var convertErr error
	converting.Go(func() {
		convertErr = layout.convert(w, received)
		w.CloseWithError(convertErr)
	})
	loadErr := b.load(ctx, archive)
	archive.Close()
	converting.Wait()
	if convertErr != nil && !errors.Is(convertErr, io.ErrClosedPipe) {
		return fmt.Errorf("receive the image: %w", convertErr)
	}
	if loadErr == nil {
		loadErr = b.checkUsable(ctx, temporary)
	}
	if loadErr != nil {
		return loadError{fmt.Errorf("load the image: %w", loadErr)}
	}
	complete, err := b.engine.InspectImage(ctx, temporary)
	if err != nil {
		return err
	}
	_, err = b.publish(ctx, complete.ID, source.Name, imageContent{Digest: source.Digest, Blobs: layout.layers})
	return err
}

func (b *Builder) load(ctx context.Context, archive io.Reader) error {
	response, err := b.engine.API().ImageLoad(ctx, archive)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return images.ReadProgress(response.Body, func(images.Progress) {})
}

// checkUsable creates a container from an image. containerd's image store loads an image without an error even if it
// cannot unpack it.
func (b *Builder) checkUsable(ctx context.Context, name string) error {
	if hasContainerd, err := b.hasContainerdStore(ctx); err != nil || !hasContainerd {
		return err
	}
	b.checking.Lock()
	defer b.checking.Unlock()
	config := &container.Config{Image: name, Entrypoint: []string{"/never-started"}, Labels: map[string]string{}}
	id, err := b.helpers.Create(ctx, b.owner, config, &container.HostConfig{})
	if err != nil {
		return err
	}
	return b.helpers.Discard(ctx, id)
}

// imageLayout writes an OCI image layout that also has the manifest.json of `docker save`. Every engine and image store
// loads that, also if it omits layers that the engine has.
type imageLayout struct {
	source runtime.ImageSource
	name   string
	layers []ocispec.Descriptor // at first those that the engine has; after convert, all
}

// convert writes the layout for what another node has exported. The manifests come last, so that the engine gets no
// image unless everything has arrived, and the configuration is the right one.
func (l *imageLayout) convert(w io.Writer, received io.Reader) error {
	in, out := tar.NewReader(received), tar.NewWriter(w)
	var config []byte
	byDiffID := map[string]ocispec.Descriptor{}
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if match := layerEntry.FindStringSubmatch(header.Name); match != nil {
			content := bufio.NewReader(in)
			byDiffID["sha256:"+match[1]] = describeLayer(header, content)
			err = WriteEntry(out, blobsDir+match[2], header.Size, content)
		} else if header.Name == ConfigEntry {
			config, err = io.ReadAll(io.LimitReader(in, maxConfigSize))
		}
		if err != nil {
			return err
		}
	}
	if helper.SHA256Hex(config) != hexOf(l.source.Digest) {
		return fmt.Errorf("its configuration does not have the digest %s", l.source.Digest)
	}
	for _, diffID := range l.source.Layers[len(l.layers):] {
		layer, ok := byDiffID[diffID]
		if !ok {
			return fmt.Errorf("its layer %s is missing", diffID)
		}
		l.layers = append(l.layers, layer)
	}
	return errors.Join(l.writeManifests(out, config), out.Close())
}

func (l *imageLayout) writeManifests(out *tar.Writer, config []byte) error {
	describe := func(mediaType string, content []byte) ocispec.Descriptor {
		sum := digest.Digest("sha256:" + helper.SHA256Hex(content))
		return ocispec.Descriptor{MediaType: mediaType, Digest: sum, Size: int64(len(content))}
	}
	version := specs.Versioned{SchemaVersion: 2}
	manifest, manifestErr := json.Marshal(ocispec.Manifest{
		Versioned: version,
		MediaType: ocispec.MediaTypeImageManifest,
		Config:    describe(ocispec.MediaTypeImageConfig, config),
		Layers:    l.layers,
	})
	named := describe(ocispec.MediaTypeImageManifest, manifest)
	named.Annotations = map[string]string{"io.containerd.image.name": l.name}
	index, indexErr := json.Marshal(ocispec.Index{Versioned: version, Manifests: []ocispec.Descriptor{named}})
	saved := savedManifest{Config: blobsDir + helper.SHA256Hex(config), RepoTags: []string{l.name}}
	for _, layer := range l.layers {
		saved.Layers = append(saved.Layers, blobsDir+hexOf(string(layer.Digest)))
	}
	savedJSON, savedErr := json.Marshal([]savedManifest{saved})
	if err := errors.Join(manifestErr, indexErr, savedErr); err != nil {
		return err
	}
	for _, f := range []helper.TarFile{
		{Name: saved.Config, Content: config},
		{Name: blobsDir + helper.SHA256Hex(manifest), Content: manifest},
		{Name: ocispec.ImageLayoutFile, Content: []byte(`{"imageLayoutVersion":"` + ocispec.ImageLayoutVersion + `"}`)},
		{Name: ocispec.ImageIndexFile, Content: index},
		{Name: "manifest.json", Content: savedJSON},
	} {
		if err := WriteEntry(out, f.Name, int64(len(f.Content)), bytes.NewReader(f.Content)); err != nil {
			return err
		}
	}
	return nil
}
