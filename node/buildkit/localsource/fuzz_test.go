package localsource_test

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/buildkit/localsource"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// FuzzContext checks that the Dockerfile of an accepted context is one that the server has sent.
func FuzzContext(f *testing.F) {
	const dockerfile = "FROM scratch"
	var seed bytes.Buffer
	w := tar.NewWriter(&seed)
	_ = w.WriteHeader(&tar.Header{Name: "Dockerfile", Size: int64(len(dockerfile))}) // a buffer does not fail
	_, _ = io.WriteString(w, dockerfile)
	_ = w.WriteHeader(&tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "Dockerfile"})
	f.Add(seed.Bytes())
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, archive []byte) {
		if bytes.Contains(archive, []byte("GNU.sparse")) { // its holes would fill the disk
			return
		}
		config := &runtime.BuildConfig{Dockerfile: "Dockerfile"}
		config.Context = func(_ context.Context, _ string, w io.Writer) error {
			_, err := w.Write(archive)
			return err
		}
		opened, err := new(localsource.Cache).Open(t.Context(), config, dir)
		if err != nil {
			return
		}
		defer opened.Close()
		_ = opened.WriteArchive(io.Discard) // it refuses some names
		if text := opened.Dockerfile(); !bytes.Contains(archive, []byte(text)) {
			t.Errorf("the server has not sent the Dockerfile %q", text)
		}
	})
}
