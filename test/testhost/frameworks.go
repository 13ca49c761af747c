package testhost

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
)

// FrameworksImage creates an image on the host from the archive of hack/framework-image.sh. It has Django, Node.js,
// nginx, PostgreSQL and Redis.
func (h *Host) FrameworksImage(t testing.TB, name string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	root, err := os.Open(filepath.Join(cache, "mainstay", "frameworks.tar"))
	if err != nil {
		t.Fatalf("%v: run hack/framework-image.sh", err)
	}
	defer root.Close()
	const path = "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/15/bin"
	query := url.Values{"fromSrc": {"-"}, "repo": {name}, "changes": {path}}
	_, err = h.request(context.WithoutCancel(t.Context()), http.MethodPost, "/images/create?"+query.Encode(), root)
	must(t, err)
}
