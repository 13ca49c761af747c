//go:build integration

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
)

// A tag moves to a broken release. `update` records it, the pull request shows it, the merge fails, and the revert runs
// the image from before, although the tag still names the broken one.
func TestUpdatedImageIsPlannedFailsAndIsReverted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	r := c.startTokenRegistry(t, map[string]string{"1": "exec sleep 1000", "2": "exit 1"})
	gitea, forgeURL := c.startForge(t)
	c.args = []string{"--registry-config", r.logins, "--forge-token", gitea.Access.TokenFile, "--forge-url", forgeURL}
	c.env = []string{"DOCKER_CONFIG=" + t.TempDir()} // so that the user's own logins are not used
	const settings = "spec: {pullRequests: [refs/pull/*/head], forge: {kind: gitea, url: %s/ops/deploy}}\n"
	const project = "services: {app: {image: '%s:main', restart: always, init: true, labels: [life=app]}}\n"
	c.write(t, map[string]string{
		"mainstay.yaml":     aCluster + fmt.Sprintf(settings, forgeURL),
		"shop/compose.yaml": fmt.Sprintf(project, r.image),
	})
	r.moveTag(t, "1", "2")
	c.update(t, r)
	first := c.commit(t, "the shop", map[string]string{})
	c.up(t)
	c.converge(t, first)
	c.awaitLocalImageVersion(t, "1")

	broken := r.moveTag(t, "2", "1")
	c.git(t, "checkout", "-q", "--detach")
	c.update(t, r)
	proposed := c.commit(t, "Update images", map[string]string{})
	check(t, findLine(c.git(t, "show", proposed), "+", r.image+":main@"+broken))
	c.git(t, "checkout", "-q", "main")
	c.awaitOutput(t, []string{c.bin, "get", "configmaps", "-n", "kube-system"}, "mainstay-pull-requests")
	gitea.Open(forgetest.Pull{Number: 7, Branch: "update", Target: "main"})
	c.git(t, "update-ref", "refs/pull/7/head", proposed)
	eventually(t, "the pull request's plan shows the new digest", func() error {
		var text string
		for _, comment := range gitea.Comments(7) {
			text += comment.Text
		}
		return findLine(text, broken[len("sha256:"):][:12])
	})
	c.awaitLocalImageVersion(t, "1")

	c.git(t, "merge", "-q", "--ff-only", proposed)
	c.mustFail(t, proposed, "app")
	c.git(t, "revert", "--no-edit", proposed)
	c.converge(t, c.head(t))
	c.awaitLocalImageVersion(t, "1")
}

// update runs `mainstay update` in the repository, with the registry's login.
func (c *cluster) update(t *testing.T, r *tokenRegistry) {
	t.Helper()
	cmd := c.host.Command(t.Context(), c.bin, "update")
	cmd.Dir = c.repo
	cmd.Env = append(os.Environ(), "HOME="+c.host.Dir, "DOCKER_CONFIG="+filepath.Dir(r.logins))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("mainstay update: %v\n%s", err, out)
	}
}

// startForge starts a Git host's API, and returns its address on the cluster's host.
func (c *cluster) startForge(t testing.TB) (site *forgetest.Site, address string) {
	site = forgetest.NewSite(t, forge.Gitea)
	target, err := url.Parse(site.URL())
	check(t, err)
	return site, c.serveOnLoopback(t, httputil.NewSingleHostReverseProxy(target).ServeHTTP).URL
}

// tokenRegistry serves one repository, and only to those who have got a token with the account.
type tokenRegistry struct {
	images http.Handler // without the check
	image  string       // without a tag
	logins string       // a Docker configuration with the account
}

// startTokenRegistry starts a registry with an image for each command, by tag. The host's engine does not have them.
func (c *cluster) startTokenRegistry(t *testing.T, commands map[string]string) *tokenRegistry {
	r := &tokenRegistry{images: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}
	var filled atomic.Bool
	host := c.serveOnLoopback(t, func(w http.ResponseWriter, req *http.Request) {
		if filled.Load() && req.Header.Get("Authorization") != "Bearer "+pullToken {
			demandToken(w, req)
			return
		}
		r.images.ServeHTTP(w, req)
	}).Listener.Addr().String()
	r.image, r.logins = host+"/shop", filepath.Join(t.TempDir(), "config.json")
	login := fmt.Sprintf(`{"auths": {%q: {"username": %q, "password": %q}}}`, host, pullUser, pullPassword)
	check(t, os.WriteFile(r.logins, []byte(login), 0o600))
	c.host.BusyboxImage(t, "busybox:1")
	for tag, command := range commands {
		name, dockerfile := r.image+":"+tag, "FROM busybox:1\nCOPY version /version\nCMD "+command
		c.buildImage(t, name, map[string]string{"Dockerfile": dockerfile, "version": tag})
		c.mustDocker(t, "push", "--quiet", name)
		c.mustDocker(t, "rmi", name)
	}
	filled.Store(true)
	return r
}

const pullToken = "c4n4ry-t0k3n"

// demandToken responds to a request without a token. Clients send the account as a header, or else as a form.
func demandToken(w http.ResponseWriter, req *http.Request) {
	_, password, _ := req.BasicAuth()
	if req.URL.Path == "/token" && (password == pullPassword || req.FormValue("password") == pullPassword) {
		fmt.Fprintf(w, `{"token": %q, "access_token": %[1]q}`, pullToken)
		return
	}
	w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+req.Host+`/token",service="test"`)
	http.Error(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "a token is required"}]}`, http.StatusUnauthorized)
}

// moveTag gives the tag main an index, and returns its digest. The index has the image of the tag own for this machine.
// Before that, it has the image of the tag foreign for another architecture.
func (r *tokenRegistry) moveTag(t *testing.T, own, foreign string) string {
	index := ocispec.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex}
	index.Manifests = []ocispec.Descriptor{r.manifest(t, foreign, "riscv64"), r.manifest(t, own, runtime.GOARCH)}
	text, err := json.Marshal(index)
	check(t, err)
	put := httptest.NewRequest("PUT", "/v2/shop/manifests/main", bytes.NewReader(text))
	response := httptest.NewRecorder()
	put.Header.Set("Content-Type", ocispec.MediaTypeImageIndex)
	r.images.ServeHTTP(response, put)
	if response.Code != http.StatusCreated {
		t.Fatalf("push the index: %d %s", response.Code, response.Body)
	}
	return response.Header().Get("Docker-Content-Digest")
}

// manifest returns the image of a tag, and declares it to be for an architecture.
func (r *tokenRegistry) manifest(t *testing.T, tag, architecture string) (image ocispec.Descriptor) {
	response := httptest.NewRecorder()
	r.images.ServeHTTP(response, httptest.NewRequest("GET", "/v2/shop/manifests/"+tag, nil))
	var pushed ocispec.Index
	check(t, json.Unmarshal(response.Body.Bytes(), &pushed))
	if len(pushed.Manifests) > 0 { // some engines push an index, whose further entries are attestations
		image = pushed.Manifests[0]
	} else {
		const text = `{"mediaType": %q, "digest": %q, "size": %d}`
		mediaType, digest := response.Header().Get("Content-Type"), response.Header().Get("Docker-Content-Digest")
		check(t, json.Unmarshal(fmt.Appendf(nil, text, mediaType, digest, response.Body.Len()), &image))
	}
	image.Platform = &ocispec.Platform{OS: "linux", Architecture: architecture}
	return image
}
