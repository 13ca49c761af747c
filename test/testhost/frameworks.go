package testhost

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// FrameworksImage creates an image on the host from the archive of hack/framework-image.sh. It has Django, Node.js,
// nginx, PostgreSQL and Redis.
func (h *Host) FrameworksImage(t testing.TB, name string) {
	t.Helper()
	root := openArchive(t, "frameworks")
	defer root.Close()
	h.importRoot(t, root, name)
}

// LaravelAndRailsImage is like FrameworksImage, but has Laravel, php-fpm, Rails and MariaDB instead of Django and
// Node.js.
func (h *Host) LaravelAndRailsImage(t testing.TB, name string) {
	t.Helper()
	root := openArchive(t, "laravel-rails")
	defer root.Close()
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(repack(w, root)) }()
	h.importRoot(t, r, name)
}

func openArchive(t testing.TB, name string) *os.File {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	root, err := os.Open(filepath.Join(cache, "mainstay", name+".tar"))
	if err != nil {
		t.Fatalf("%v: run hack/framework-image.sh %s", err, name)
	}
	return root
}

func (h *Host) importRoot(t testing.TB, root io.Reader, name string) {
	t.Helper()
	const path = "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/15/bin"
	query := url.Values{"fromSrc": {"-"}, "repo": {name}, "changes": {path}}
	_, err := h.request(context.WithoutCancel(t.Context()), http.MethodPost, "/images/create?"+query.Encode(), root)
	must(t, err)
}

// repack saves the engine minutes of work. It would compress a plain archive. And for each layer that it builds,
// containerd would compare the content of every file whose time is a whole second.
func repack(w io.Writer, archive io.Reader) error {
	stored, _ := gzip.NewWriterLevel(w, gzip.NoCompression) // the level is valid
	in, out := tar.NewReader(archive), tar.NewWriter(stored)
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return errors.Join(out.Close(), stored.Close())
		}
		if err != nil {
			return err
		}
		header.Format, header.ModTime = tar.FormatPAX, header.ModTime.Add(time.Millisecond)
		if err := out.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
	}
}
