//go:build integration

package gettingstarted

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// outside stands in for the services that the pages use: the Git host with its CI, the receiver of alerts, the monitor
// and the NAS. Its host's directory has the repositories, the backups and its certificate.
type outside struct {
	host *testhost.Host
	shop *forgetest.Site

	alerts, heartbeats, checks atomic.Int64 // requests so far
}

func newOutside(t *testing.T, host *testhost.Host) *outside {
	t.Helper()
	o := &outside{host: host}
	git, err := exec.LookPath("git")
	must(t, err)
	mux := http.NewServeMux()
	mux.Handle("git.example.com/ops/", &cgi.Handler{
		Path: git,
		Args: []string{"http-backend"},
		Env:  []string{"GIT_PROJECT_ROOT=" + host.Dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=ops"},
	})
	mux.HandleFunc("ntfy.example.com/", func(http.ResponseWriter, *http.Request) { o.alerts.Add(1) })
	mux.HandleFunc("monitor.example.com/", func(http.ResponseWriter, *http.Request) { o.heartbeats.Add(1) })
	o.shop = o.addRepository(t, mux, "ops/shop")
	o.addRepository(t, mux, "ops/blog")
	o.serve(t, mux)
	return o
}

// addRepository creates an empty repository with Gitea's API. The job "test" passes for each of its commits.
func (o *outside) addRepository(t *testing.T, mux *http.ServeMux, name string) *forgetest.Site {
	t.Helper()
	o.host.Run(t, "git", "init", "--bare", "-b", "main", filepath.Join(o.host.Dir, name+".git"))
	site := forgetest.NewSite(t, forge.Gitea)
	target, err := url.Parse(site.URL())
	must(t, err)
	forward := func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, name, "ops/deploy", 1) // a Site's only repository
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}
	api := "git.example.com/api/v1/repos/" + name
	mux.HandleFunc(api+"/", forward)
	mux.HandleFunc(api+"/commits/{commit}/statuses", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("page") == "1" {
			o.checks.Add(1)
			jobs := []forgetest.Job{{Name: "test", State: "success"}}
			site.AddRun(forgetest.Run{Commit: r.PathValue("commit"), Workflow: "CI", Jobs: jobs})
		}
		forward(w, r)
	})
	return site
}

// serve listens on the host's port 443, with httptest's certificate for *.example.com.
func (o *outside) serve(t *testing.T, handler http.Handler) {
	t.Helper()
	namespace, err := netns.GetFromPath(o.host.NetNS)
	must(t, err)
	defer namespace.Close()
	server := httptest.NewUnstartedServer(handler)
	must(t, server.Listener.Close())
	testhost.InNetNS(t, namespace, func() { server.Listener, err = net.Listen("tcp", o.host.IP.String()+":443") })
	must(t, err)
	server.StartTLS()
	t.Cleanup(server.Close)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(t, os.WriteFile(filepath.Join(o.host.Dir, "outside.crt"), certificate, 0o644))
}

// pullRequest is the number of the pull request in ci-and-previews.md.
const pullRequest = 7

func (o *outside) openPullRequest(t *testing.T, branch string) {
	t.Helper()
	o.shop.Open(forgetest.Pull{Number: pullRequest, Branch: branch, Target: "main"})
	ref := fmt.Sprintf("refs/pull/%d/head", pullRequest)
	o.host.Run(t, "git", "-C", filepath.Join(o.host.Dir, "ops/shop.git"), "update-ref", ref, branch)
}

// checkRequests expects the effects of the pages' settings that no command prints.
func (o *outside) checkRequests(t *testing.T) {
	t.Helper()
	for name, count := range map[string]*atomic.Int64{
		"alert":             &o.alerts,
		"heartbeat":         &o.heartbeats,
		"question about CI": &o.checks,
	} {
		if count.Load() == 0 {
			t.Errorf("no %s has arrived", name)
		}
	}
	if comments := fmt.Sprint(o.shop.Comments(pullRequest)); !strings.Contains(comments, ".preview.example.com") {
		t.Errorf("the pull request has no link to its preview: %s", comments)
	}
}
