package build

import (
	"archive/tar"
	"bytes"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// FuzzReceivedImage checks that an archive from another node yields a layout only if it has the expected parts, and
// that the peer cannot choose the names in that layout.
func FuzzReceivedImage(f *testing.F) {
	const config = "{}"
	layer := strings.Repeat("a", 64)
	var seed bytes.Buffer
	w := tar.NewWriter(&seed)
	err := errors.Join(
		WriteEntry(w, ConfigEntry, int64(len(config)), strings.NewReader(config)),
		WriteEntry(w, layersDir+"/"+layer+"/"+layer, 4, strings.NewReader("data")),
		w.Close(),
	)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed.Bytes())
	configDigest := "sha256:" + helper.SHA256Hex([]byte(config))
	source := runtime.ImageSource{Digest: configDigest, Layers: []string{"sha256:" + layer}}
	validName := regexp.MustCompile(`^(blobs/sha256/[0-9a-f]{64}|oci-layout|index\.json|manifest\.json)$`)
	f.Fuzz(func(t *testing.T, received []byte) {
		if bytes.Contains(received, []byte("GNU.sparse")) { // its holes would take long to copy
			return
		}
		var out bytes.Buffer
		layout := imageLayout{source: source, name: "image"}
		convertErr := layout.convert(&out, bytes.NewReader(received))
		files, hasManifest := tar.NewReader(&out), false
		for header, err := files.Next(); err == nil; header, err = files.Next() {
			if !validName.MatchString(header.Name) {
				t.Errorf("the layout has the file %q", header.Name)
			}
			hasManifest = header.Name == "manifest.json"
		}
		if hasManifest != (convertErr == nil) {
			t.Errorf("the layout has a manifest: %t, but the error is %v", hasManifest, convertErr)
		}
	})
}
