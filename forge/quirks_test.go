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

// A stopped pull request may later target the cluster's branch again.
func TestAzureBranchPolicyFailsOnStoppedStatus(t *testing.T) {
	site := forgetest.NewSite(t, forge.Azure)
	status := forge.Status{State: forge.Stopped, Context: "mainstay/a/plan", Pull: forge.Pull{Number: pull}}
	if err := open(t, site).SetStatus(t.Context(), "abc", status); err != nil {
		t.Fatal(err)
	}
	if got := site.PullChecks(); len(got) != 1 || got[0].State != "error" {
		t.Errorf("branch policies see %+v, want an error", got)
	}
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
