package build

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// Between nodes, an image is a tar archive with these entries, in any order. Agents of different versions exchange it.
const (
	ConfigEntry = "config"
	layersDir   = "layers" // layers/DIFFID/DIGEST, both in hexadecimal; the layer may be compressed
)

const (
	// blobsDir holds the configuration and the layers in the archives of Docker Engine 25 and newer.
	blobsDir = "blobs/sha256/"
	// maxConfigSize is the limit that registries have.
	maxConfigSize = 4 << 20
)

var errIncomplete = errors.New("the engine lacks a part of the image")

// savedManifest is an element of manifest.json in the archives of `docker save`.
type savedManifest struct {
	Config   string
	RepoTags []string
	Layers   []string
}

func hexOf(digest string) string { return strings.TrimPrefix(digest, "sha256:") }

// visitFunc gets one file of an image.
type visitFunc func(*tar.Header, io.Reader) (done bool, _ error)

// walkImage calls visit for each file that `docker save` writes, until visit is done. It asks the engine only if it
// cannot read the files itself.
func (b *Builder) walkImage(ctx context.Context, id string, visit visitFunc) error {
	store := b.contentStore()
	if manifests := store.manifests(digest.Digest(id)); len(manifests) == 1 {
		return store.walk(manifests[0], visit)
	}
	saved, err := b.engine.API().ImageSave(ctx, []string{id})
	if err != nil {
		return fmt.Errorf("export image %s: %w", id, err)
	}
	defer saved.Close()
	files := tar.NewReader(saved)
	for done := false; !done; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return errIncomplete
		}
		if err == nil && header.Typeflag == tar.TypeReg {
			done, err = visit(header, files)
		}
		if err != nil {
			return fmt.Errorf("export image %s: %w", id, engine.CauseOr(ctx, err))
		}
	}
	return nil
}

// contentOf returns what an image in containerd's image store contains. The first call may export it.
func (b *Builder) contentOf(ctx context.Context, id string) (imageContent, error) {
	if known := b.state.image(id); known.Blobs != nil {
		return known, nil
	}
	blobs := map[string]ocispec.Descriptor{}
	var manifests []savedManifest
	err := b.walkImage(ctx, id, func(header *tar.Header, file io.Reader) (bool, error) {
		if header.Name == "manifest.json" { // it follows the blobs
			return true, json.NewDecoder(io.LimitReader(file, maxConfigSize)).Decode(&manifests)
		}
		blobs[header.Name] = describeLayer(header, bufio.NewReader(file))
		return false, nil
	})
	if err != nil {
		return imageContent{}, err
	}
	if len(manifests) == 0 {
		return imageContent{}, errIncomplete
	}
	content := imageContent{Digest: "sha256:" + path.Base(manifests[0].Config), Blobs: []ocispec.Descriptor{}}
	for _, name := range manifests[0].Layers {
		if blobs[name].Digest == "" {
			return imageContent{}, errIncomplete
		}
		content.Blobs = append(content.Blobs, blobs[name])
	}
	b.state.setImage(id, content)
	return content, nil
}

// describeLayer describes a file that is named after its digest. It only peeks at the content.
func describeLayer(header *tar.Header, content *bufio.Reader) ocispec.Descriptor {
	const gzipMagic, zstdMagic = "\x1f\x8b", "\x28\xb5\x2f\xfd"
	layer := ocispec.Descriptor{
		MediaType: ocispec.MediaTypeImageLayer,
		Digest:    digest.Digest("sha256:" + path.Base(header.Name)),
		Size:      header.Size,
	}
	switch start, _ := content.Peek(len(zstdMagic)); { // the next read gets the error
	case bytes.HasPrefix(start, []byte(gzipMagic)):
		layer.MediaType = ocispec.MediaTypeImageLayerGzip
	case bytes.HasPrefix(start, []byte(zstdMagic)):
		layer.MediaType = ocispec.MediaTypeImageLayerZstd
	}
	return layer
}

// ExportImage implements runtime.Engine.
func (b *Builder) ExportImage(ctx context.Context, name string, skip int, w io.Writer) error {
	found, err := b.engine.InspectImage(ctx, name)
	if err != nil {
		return err
	}
	wanted, err := b.entriesToSend(ctx, found.ID, found.RootFS.Layers, skip)
	if err != nil {
		return err
	}
	out := tar.NewWriter(w)
	err = b.walkImage(ctx, found.ID, func(header *tar.Header, file io.Reader) (done bool, err error) {
		key := strings.TrimSuffix(path.Base(header.Name), ".json")
		if key == "layer.tar" { // before Docker Engine 25, only the content tells which layer this is
			var spooled *os.File
			if spooled, key, err = spool(b.dataDir, file); err != nil {
				return false, err
			}
			defer spooled.Close()
			file = spooled
		}
		if entry := wanted[key]; entry != "" {
			delete(wanted, key)
			err = WriteEntry(out, entry, header.Size, file)
		}
		return len(wanted) == 0, err
	})
	if err != nil {
		return err
	}
	return out.Close()
}

// entriesToSend returns the names of the entries for another node, by the hexadecimal digest of their content.
func (b *Builder) entriesToSend(ctx context.Context, id string, layers []string, skip int) (map[string]string, error) {
	if skip < 0 || skip > len(layers) {
		return nil, fmt.Errorf("cannot skip %d of the image's %d layers", skip, len(layers))
	}
	config, stored := id, slices.Clone(layers)
	hasContainerd, err := b.hasContainerdStore(ctx)
	if err != nil {
		return nil, err
	}
	if hasContainerd {
		content, err := b.contentOf(ctx, id)
		if err != nil {
			return nil, err
		}
		if len(content.Blobs) != len(layers) {
			return nil, errIncomplete
		}
		config = content.Digest
		for i, blob := range content.Blobs {
			stored[i] = string(blob.Digest)
		}
	}
	entries := map[string]string{hexOf(config): ConfigEntry}
	for i := skip; i < len(layers); i++ {
		entries[hexOf(stored[i])] = path.Join(layersDir, hexOf(layers[i]), hexOf(stored[i]))
	}
	return entries, nil
}

// spool copies content to a file without a name, and returns it with its hexadecimal digest.
func spool(dir string, content io.Reader) (_ *os.File, digest string, _ error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, "", err
	}
	file, err := os.CreateTemp(dir, "layer")
	if err != nil {
		return nil, "", err
	}
	hash := sha256.New()
	removeErr := os.Remove(file.Name())
	_, copyErr := io.Copy(io.MultiWriter(file, hash), content)
	_, seekErr := file.Seek(0, io.SeekStart)
	if err := errors.Join(removeErr, copyErr, seekErr); err != nil {
		return nil, "", errors.Join(err, file.Close())
	}
	return file, hex.EncodeToString(hash.Sum(nil)), nil
}

// WriteEntry adds a file to an archive.
func WriteEntry(out *tar.Writer, name string, size int64, content io.Reader) error {
	if err := out.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o444}); err != nil {
		return err
	}
	_, err := io.Copy(out, content)
	return err
}
