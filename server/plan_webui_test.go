//go:build integration

package server

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// detailsOf signs in to a server's web page as a viewer, and returns what it says about a commit.
func detailsOf(t *testing.T, s *fixture, running *server, commit string) (details overview.Details) {
	t.Helper()
	viewer := running.ca.IssueRenewing(pki.Identity{Name: "viewer", Group: pki.GroupViewers})
	jar, _ := cookiejar.New(nil) // never fails
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: viewer.ToServers()}, Jar: jar}
	defer client.CloseIdleConnections()
	var link struct{ Path string }
	key := ""
	ask := func(method, path, body string, answer any) {
		req, err := http.NewRequestWithContext(t.Context(), method, "https://"+s.at+path, strings.NewReader(body))
		must(t, err)
		req.Header = http.Header{"Content-Type": {"application/json"}, webui.KeyHeader: {key}}
		resp, err := client.Do(req)
		must(t, err)
		defer resp.Body.Close()
		key = resp.Header.Get(webui.KeyHeader)
		raw, _ := io.ReadAll(resp.Body) // a short response fails below
		if resp.StatusCode != http.StatusOK || json.Unmarshal(raw, answer) != nil {
			t.Fatalf("%s: %s %s", path, resp.Status, raw)
		}
	}
	ask("POST", "/mainstay/v1/page-link", "", &link)
	ask("POST", "/ui/session", `{"link": "`+strings.TrimPrefix(link.Path, "/ui/#link=")+`"}`, &struct{}{})
	ask("GET", "/ui/data/commit?hash="+commit, "", &details)
	return details
}

func simulated(commit string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		recorded, ok := state.Get[*object.RevisionPlan](r, state.Key{Name: commit[:12]})
		return ok && len(recorded.Status.Effect) > 0
	}
}

// P8: the page shows what `mainstay plan` said, on a follower, and after later commits, a restart and a restore.
func TestWebUIShowsRecordedPlan(t *testing.T) {
	t.Parallel()
	first := newFixture(t, map[string]string{"web.yaml": web})
	first.at = testport.Reserve(t).String()
	leader, stop := first.startUp(t)
	until(t, leader, "3 Pods run", servertest.Converged(3))
	files := map[string]string{"web.yaml": strings.Replace(web, "1.0", "2.0", 1)}
	predicted := first.plan(t, leader, files)
	want := overview.Details{
		Plan:   &overview.Section{Entries: []effect.Entry{{Object: &predicted.Objects[0]}}},
		Effect: &overview.Section{Entries: []effect.Entry{{Workload: &predicted.Pods.Workloads[0]}}},
	}
	first.commit(t, files)
	commit := first.head(t)
	check := func(where string, s *fixture, running *server) {
		t.Helper()
		until(t, running, where+" has the effect", simulated(commit))
		got := detailsOf(t, s, running, commit)
		if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(overview.Section{})); diff != "" {
			t.Errorf("%s (-plan +page):\n%s", where, diff)
		}
	}
	check("the leader", first, leader)
	first.commit(t, map[string]string{"web.yaml": web})
	until(t, leader, "the next commit runs", activeAndConverged(first.head(t), 3))
	backup := first.save(t)
	must(t, stop())

	c := emptyCluster(stableElectionTimeout)
	leader, stop = first.startUp(t)
	c.fixtures, c.servers, c.stops = []*fixture{first}, []*server{leader}, []func() error{stop}
	check("the restarted server", first, leader)
	c.addServer(t, first, "s2")
	check("the follower", c.fixtures[1], c.servers[1])
	c.stop(t, 1)
	c.stop(t, 0)

	first.restore(t, backup)
	leader, _ = first.startUp(t)
	until(t, leader, "the restored server runs the head", activeAndConverged(first.head(t), 3))
	check("the restored server", first, leader)
	if head := detailsOf(t, first, leader, first.head(t)); head.Plan == nil || len(head.Plan.Entries) != 1 {
		t.Errorf("the restore has replaced the plan of the head by %+v", head.Plan)
	}
}
