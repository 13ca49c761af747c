package build

import (
	"encoding/json"
	"os"
	"path/filepath"
	goruntime "runtime"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestContentStoreFindsTheWholeManifestOfThisPlatform(t *testing.T) {
	dir := t.TempDir()
	add := func(value any) ocispec.Descriptor {
		content, _ := json.Marshal(value)
		blob := ocispec.Descriptor{Digest: digest.FromBytes(content)}
		_ = os.MkdirAll(filepath.Join(dir, blobsDir), 0o700) // the write fails too
		if err := os.WriteFile(filepath.Join(dir, blobsDir, blob.Digest.Encoded()), content, 0o600); err != nil {
			t.Fatal(err)
		}
		return blob
	}
	image := func(architecture string, layer ocispec.Descriptor) ocispec.Descriptor {
		blob := add(ocispec.Manifest{Config: add(architecture), Layers: []ocispec.Descriptor{layer}})
		blob.Platform = &ocispec.Platform{Architecture: architecture}
		return blob
	}
	layer, missing := add("layer"), ocispec.Descriptor{Digest: digest.FromString("missing")}
	own := image(goruntime.GOARCH, layer)
	index := add(ocispec.Index{Manifests: []ocispec.Descriptor{missing, image("unknown", layer), own}})
	for name, tc := range map[string]struct {
		id   digest.Digest
		want int
	}{
		"manifest":      {own.Digest, 1},
		"index":         {index.Digest, 1},
		"missing layer": {image(goruntime.GOARCH, missing).Digest, 0},
		"no manifest":   {layer.Digest, 0},
		"no digest":     {"sha256:../x", 0},
	} {
		if got := contentStore(dir).manifests(tc.id); len(got) != tc.want {
			t.Errorf("%s: found %v, want %d", name, got, tc.want)
		}
	}
}
