//go:build integration

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// assetsProject has an application whose page names a stylesheet, and an nginx that serves only that of its own
// release. Each release's application has another port, so an nginx is healthy only if it reaches its own release.
const assetsProject = `services:
  app:
    image: nginx:1
    restart: unless-stopped
    init: true
    deploy: {update_config: {order: start-first}}
    command: [sh, -c, "%[2]s; echo app-%[1]d.css >/tmp/index.html; exec httpd -f -p 800%[1]d -h /tmp"]
  nginx:
    image: nginx:1
    restart: unless-stopped
    depends_on: [app]
    x-mainstay: {host: blog.test, port: 80}
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1/"], interval: 1s, retries: 60}
    command:
    - sh
    - -c
    - |
      cat >/tmp/nginx.conf <<EOF
      user root; events {}
      http { server {
        location = / { proxy_pass http://app:800%[1]d; }
        location = /app-%[1]d.css { return 200 "body {}"; }
        location / { return 404; }
      } }
      EOF
      exec nginx -c /tmp/nginx.conf -g 'daemon off;'
`

// loadPageWithAssets gets the page, and then its stylesheet. That may be gone only if the page has changed meanwhile.
func (v *visitors) loadPageWithAssets() (stylesheet string, err error) {
	page, err := v.send(http.MethodGet, blogURL, "")
	if err != nil {
		return "", err
	}
	stylesheet = strings.TrimSpace(page)
	if _, err = v.send(http.MethodGet, blogURL+stylesheet, ""); err == nil {
		return stylesheet, nil
	}
	if again, _ := v.send(http.MethodGet, blogURL, ""); again != page && again != "" {
		return stylesheet, nil
	}
	return stylesheet, fmt.Errorf("%s: %w", stylesheet, err)
}

func TestP18PagesAndAssetsSwitchTogether(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 2, map[string]string{"mainstay.yaml": rollsBack})
	for _, m := range f.nodes {
		m.host.NginxImage(t, "nginx:1")
	}
	release := func(number int, start string) (commit string) {
		files := map[string]string{"shop/compose.yaml": fmt.Sprintf(assetsProject, number, start)}
		return f.commit(t, fmt.Sprint("release ", number), files)
	}
	f.converge(t, release(1, "true"))
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	var v *visitors
	for _, m := range f.nodes {
		visitor := &visitors{client: clientOf(m.host.IP.String()+":80", false)}
		eventually(t, "the site serves", func() error { return requestOnce(visitor.client, http.MethodGet, blogURL) })
		all.Go(func() {
			for backoff.Sleep(ctx, visitInterval/4) {
				if _, err := visitor.loadPageWithAssets(); err != nil {
					t.Error(err)
					return
				}
			}
		})
		v = visitor
	}
	wantStylesheet := func(want string) {
		t.Helper()
		if got, err := v.loadPageWithAssets(); got != want || err != nil {
			t.Fatalf("the page names %s, want %s: %v", got, want, err)
		}
	}

	f.converge(t, release(2, "sleep 5"))
	wantStylesheet("app-2.css")

	_, err := f.try("wait", "--commit", release(3, "sleep 5; exit 1"), "--timeout", patience.String())
	if err == nil || !strings.Contains(err.Error(), "shop/app") {
		t.Fatalf("want the commit to fail for shop/app: %v", err)
	}
	wantStylesheet("app-2.css")

	f.converge(t, release(4, "true"))
	wantStylesheet("app-4.css")
}
