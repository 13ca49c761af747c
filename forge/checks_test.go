package forge_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestChecksOfEachGitHost(t *testing.T) {
	for kind, words := range map[string]struct{ running, failed, variant string }{
		forge.GitHub: {"in_progress", "failure", "test (%d)"},
		forge.Gitea:  {"pending", "failure", "test (%d)"},
		forge.GitLab: {"running", "failed", "test %d/120"},
	} {
		site := forgetest.NewSite(t, kind)
		list, err := site.Access.OpenChecks(checks.Repository{Own: site.Repository.URL}, object.ForgeSpec{})
		if err != nil {
			t.Fatal(err)
		}
		names := []string{"test"}
		expect := func(job, state string, want object.CheckState) {
			t.Helper()
			site.RunJob(forgetest.Job{Commit: "abc", Name: job, State: state})
			found, err := list(t.Context(), "abc", names)
			got := checks.Judge(names, found)
			lacksLink := got.IsRed() && !strings.HasPrefix(got.Link, site.Repository.URL)
			if err != nil || got.State != want || lacksLink {
				t.Errorf("%s: after %s is %s, got %+v, %v; want %s", kind, job, state, got, err, want)
			}
		}
		expect("test-docs", "success", object.CheckMissing)
		expect("test", "skipped", object.CheckSkipped)
		expect("test", words.running, object.CheckPending)
		for i := range 120 { // so that the failure is on a later page
			site.RunJob(forgetest.Job{Commit: "abc", Name: fmt.Sprintf(words.variant, i), State: "success"})
		}
		expect("test", words.failed, object.CheckFailed)
		expect("test", "success", object.CheckPassed)
		expect(fmt.Sprintf(words.variant, 7), words.failed, object.CheckFailed)
	}
}

func TestP9ChecksAreRefusedOnOtherGitHosts(t *testing.T) {
	site := forgetest.NewSite(t, forge.Bitbucket)
	for _, declared := range []object.ForgeSpec{{}, {Kind: forge.Gitea, URL: "https://thief.example.com/a/b"}} {
		if _, err := site.Access.OpenChecks(checks.Repository{Own: site.Repository.URL}, declared); err == nil {
			t.Errorf("%+v is accepted", declared)
		}
	}
}

func TestP11FollowedRepositoryGetsTheTokenOnlyOnTheClustersHost(t *testing.T) {
	cluster := &object.Cluster{}
	cluster.Spec.Forge = &object.ForgeSpec{Kind: forge.Gitea, URL: "https://code.example.com:3000/git/ops/prod"}
	cluster.Status.Repo = "ssh://code.example.com:2222/ops/prod.git"
	cluster.Status.Followed = []object.FollowedStatus{
		{Name: "near", Repo: "ssh://code.example.com:2222/team/shop.git"},
		{Name: "far", Repo: "https://gitea.example.org/team/shop.git"},
	}
	var access forge.Access
	near := forge.AddressOf(cluster, "near")
	if _, err := access.Open(near, ""); err != nil || near.URL != "https://code.example.com:3000/git/team/shop" {
		t.Errorf("got %s, %v", near, err)
	}
	if _, err := access.Open(forge.AddressOf(cluster, "far"), ""); err == nil {
		t.Error("another host is trusted")
	}
}

func TestGiteaRerunPassesBesideTheClustersOwnRejection(t *testing.T) {
	site, names := forgetest.NewSite(t, forge.Gitea), []string{"test"}
	host, openErr := site.Access.Open(site.Repository, "")
	list, err := site.Access.OpenChecks(checks.Repository{Own: site.Repository.URL}, object.ForgeSpec{})
	if err != nil || openErr != nil {
		t.Fatal(err, openErr)
	}
	for _, status := range []forge.Status{
		{Context: "test", State: forge.Failure},
		{Context: "mainstay/prod/notes", State: forge.Failure},
		{Context: "test", State: forge.Success},
	} {
		if err := host.SetStatus(t.Context(), "abc", status); err != nil {
			t.Fatal(err)
		}
	}
	found, err := list(t.Context(), "abc", names)
	if err != nil || len(found) != 2 || checks.Judge(names, found).State != object.CheckPassed {
		t.Errorf("got %+v, %v", found, err)
	}
}

func TestVerifyChecksLeavesTrustToTheServers(t *testing.T) {
	declared := object.ForgeSpec{Kind: forge.Gitea, URL: "https://code.example.com/ops/prod"}
	if err := forge.VerifyChecks("ssh://git.example.com/ops/prod.git", declared); err != nil {
		t.Error(err)
	}
}
