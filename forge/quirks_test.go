package forge_test

import (
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/forge/rest"
)

func isUnauthorized(err error) bool {
	var rejected *rest.RejectedError
	return errors.As(err, &rejected) && rejected.Status == http.StatusUnauthorized
}

func TestSignInPageMeansUnauthorized(t *testing.T) {
	redirect := func(status int) forgetest.Fault {
		return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			http.Redirect(w, r, "https://accounts.example.com/_signin?realm=ops", status)
		}
	}
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		for name, fault := range map[string]forgetest.Fault{
			"203": forgetest.SignInPage(http.StatusNonAuthoritativeInfo),
			"200": forgetest.SignInPage(http.StatusOK),
			"302": redirect(http.StatusFound),
			"307": redirect(http.StatusTemporaryRedirect),
		} {
			site.QueueFaults(fault, fault)
			_, listing := f.Pulls(t.Context())
			setting := f.SetStatus(t.Context(), "abc", forge.Status{State: forge.Success, Context: "mainstay/a"})
			if !isUnauthorized(listing) || !isUnauthorized(setting) || !strings.Contains(setting.Error(), "expired") {
				t.Errorf("%s: listing: %v; setting a check: %v", name, listing, setting)
			}
		}
	})
}

func TestCommitStatusAcceptsEmoji(t *testing.T) {
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		status := forge.Status{State: forge.Failure, Title: "🚀.yaml: naïve…", Context: "mainstay/a"}
		if err := f.SetStatus(t.Context(), "abc", status); err != nil {
			t.Fatal(err)
		}
		if got := site.Checks()[0].Title; got != "\uFFFD.yaml: naïve…" {
			t.Errorf("the title is %q", got)
		}
	})
}

func TestCommitStatusIsSetForForks(t *testing.T) {
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.Open(forgetest.Pull{Number: pull, Target: "main", Fork: true, Commits: []string{"old", "abc", "newer"}})
		status := forge.Status{State: forge.Success, Context: "mainstay/a/plan", Pull: forge.Pull{Number: pull}}
		if err := f.SetStatus(t.Context(), "abc", status); err != nil || len(site.Checks()) != 1 {
			t.Fatalf("checks %v, error %v", site.Checks(), err)
		}
		want := []forgetest.PullCheck{{Pull: pull, Iteration: 2, Genre: "mainstay/a", Name: "plan", State: "succeeded"}}
		if got := site.PullChecks(); site.Repository.Kind == forge.Azure && !slices.Equal(got, want) {
			t.Errorf("branch policies see %+v, want %+v", got, want)
		}
	})
}

// openPull opens a pull request from the branch topic, whose head is the commit abc.
func openPull(site *forgetest.Site) forge.Pull {
	site.Open(forgetest.Pull{Number: pull, Branch: "topic", Target: "main", Commits: []string{"old", "abc"}})
	return forge.Pull{Number: pull, Branch: "topic", Target: "main"}
}

// A stopped pull request may later target the cluster's branch again.
func TestOnlySuccessPassesTheMergeGate(t *testing.T) {
	const check = "mainstay/a/plan"
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		own := openPull(site)
		if err := f.SetStatus(t.Context(), "abc", forge.Status{State: forge.Success, Context: "tests"}); err != nil {
			t.Fatal(err)
		}
		for _, state := range []forge.State{forge.Pending, forge.Success, forge.Stopped, forge.Failure} {
			status := forge.Status{State: state, Context: check, Pull: own}
			if err := f.SetStatus(t.Context(), "abc", status); err != nil {
				t.Fatal(err)
			}
			if got := site.CanMerge(pull, "abc", check); got != (state == forge.Success) {
				t.Errorf("with the state %s, it can be merged: %t", state, got)
			}
		}
	})
}

func TestRenamedRepositoryKeepsItsChecks(t *testing.T) {
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.QueueFaults(forgetest.Renamed, forgetest.Renamed)
		status := forge.Status{State: forge.Success, Context: "mainstay/a/plan", Pull: openPull(site)}
		if err := f.SetStatus(t.Context(), "abc", status); err != nil || !site.CanMerge(pull, "abc", status.Context) {
			t.Errorf("checks %v, error %v", site.Checks(), err)
		}
		site.QueueFaults(forgetest.Renamed, forgetest.NoFault, forgetest.Renamed)
		postComment(t, f, "plan")
		if got := commentsEndingWith(site, "plan"); len(got) != 1 {
			t.Errorf("comments: %v", got)
		}
	})
}

func TestMoveToAnotherHostIsReported(t *testing.T) {
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.QueueFaults(func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			http.Redirect(w, r, "https://elsewhere.example.com"+r.URL.Path, http.StatusMovedPermanently)
		})
		_ = f.SetStatus(t.Context(), "abc", forge.Status{State: forge.Success, Context: "mainstay/a"})
		if status, _ := site.Access.Status(); !strings.Contains(status.Problem, "new URL") || len(site.Calls()) != 1 {
			t.Errorf("the problem is %q, after the calls %v", status.Problem, site.Calls())
		}
	})
}

func TestMissingScopeIsReportedWhileOtherCallsSucceed(t *testing.T) {
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.QueueFaults(forgetest.NoFault, forgetest.MissingScope)
		_, _ = f.Comment(t.Context(), pull, "plan")
		_, listing := f.Pulls(t.Context())
		_, reading := f.ReadComment(t.Context(), pull)
		setting := f.SetStatus(t.Context(), "abc", forge.Status{State: forge.Success, Context: "mainstay/a"})
		if err := errors.Join(listing, reading, setting); err != nil {
			t.Fatal(err)
		}
		if status, _ := site.Access.Status(); !strings.Contains(status.Problem, "comment on pull request 7") {
			t.Errorf("the problem is %q", status.Problem)
		}
		postComment(t, f, "plan")
		if status, _ := site.Access.Status(); status.Problem != "" {
			t.Errorf("with the scope, the problem is %q", status.Problem)
		}
	})
}

func TestReadCommentFindsOnlyTheClustersComment(t *testing.T) {
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.AddComment(pull, "Looks good.")
		before, _ := f.ReadComment(t.Context(), pull)
		postComment(t, f, "plan")
		if after, err := f.ReadComment(t.Context(), pull); before != "" || after != "plan" {
			t.Errorf("before: %q, after: %q, error %v", before, after, err)
		}
	})
}

func TestLineURLEscapesThePath(t *testing.T) {
	const path = "a/b%20%28%26%29.yaml"
	want := map[string]string{
		forge.GitHub:          "/ops/deploy/blob/abc/" + path + "#L3",
		forge.Gitea:           "/ops/deploy/src/commit/abc/" + path + "#L3",
		forge.GitLab:          "/ops/deploy/-/blob/abc/" + path + "#L3",
		forge.Bitbucket:       "/ops/deploy/src/abc/" + path + "#lines-3",
		forge.BitbucketServer: "/repos/deploy/browse/" + path + "?at=abc#3",
		forge.Azure:           "/_git/deploy?version=GCabc&path=/" + path + "&line=3&",
	}
	forEachForge(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		if got := f.LineURL("abc", "a/b (&).yaml", 3); !strings.Contains(got, want[site.Repository.Kind]) {
			t.Errorf("the URL is %s", got)
		}
	})
}

func TestForgeBelowAPathIsFound(t *testing.T) {
	for _, tc := range []struct{ kind, page, root string }{
		{forge.Gitea, "https://gitea.lan/git/ops/deploy", "/git"},
		{forge.GitLab, "https://gitlab.lan/acme/ops/deploy", ""},
		{forge.GitLab, "https://gitlab.lan/git/acme/ops/deploy", "/git"},
		{forge.GitLab, "https://gitlab.lan/tools/git/acme/ops/deploy", "/tools/git"},
	} {
		t.Run(tc.page, func(t *testing.T) {
			site := forgetest.NewSiteAt(t, tc.kind, tc.page, tc.root)
			status := forge.Status{State: forge.Success, Context: "mainstay/a"}
			if err := os.WriteFile(site.Access.TokenFile, []byte("wrong"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := open(t, site).SetStatus(t.Context(), "abc", status); !isUnauthorized(err) {
				t.Errorf("with a wrong token: %v", err)
			}
			site.SetToken("right")
			if err := open(t, site).SetStatus(t.Context(), "abc", status); err != nil {
				t.Fatal(err)
			}
			if link := postComment(t, open(t, site), "plan"); !strings.HasPrefix(link, tc.page+"/") {
				t.Errorf("the link is %s", link)
			}
		})
	}
}
