package forge_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/forge/rest"
)

const pull = 7

// onEach runs a test on every forge.
func onEach(t *testing.T, test func(t *testing.T, site *forgetest.Site, f forge.Forge)) {
	for _, kind := range forgetest.Kinds() {
		t.Run(kind, func(t *testing.T) {
			site := forgetest.NewSite(t, kind)
			if site.Repository.Kind != kind {
				t.Fatalf("%s is taken for %q", site.Repository.URL, site.Repository.Kind)
			}
			test(t, site, open(t, site))
		})
	}
}

func open(t *testing.T, site *forgetest.Site) forge.Forge {
	t.Helper()
	f, err := site.Access.Open(site.Repository, "secret")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func say(t *testing.T, f forge.Forge, text string) (link string) {
	t.Helper()
	link, err := f.Comment(t.Context(), pull, text)
	if err != nil {
		t.Fatal(err)
	}
	return link
}

// own returns the comments that end with a text.
func own(site *forgetest.Site, text string) (found []forgetest.Note) {
	for _, n := range site.Notes(pull) {
		if strings.HasSuffix(n.Text, text) {
			found = append(found, n)
		}
	}
	return found
}

func TestTheClustersCommentIsEditedInPlace(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		for i := range 130 {
			site.Add(pull, fmt.Sprintf("remark %d", i))
		}
		link := say(t, f, "first plan")
		first := own(site, "first plan")
		if want := fmt.Sprint(first[0].ID); !strings.HasPrefix(link, "https://") || !strings.HasSuffix(link, want) {
			t.Errorf("the link to comment %s is %s", want, link)
		}
		copied := site.Add(pull, first[0].Text) // somebody copies the mark to capture the next plan
		for range 120 {
			site.Add(pull, "more remarks")
		}
		if next := say(t, open(t, site), "second plan"); next != link { // as another leader would
			t.Errorf("the link becomes %s", next)
		}
		if found := own(site, "second plan"); len(found) != 1 || found[0].ID != first[0].ID {
			t.Errorf("the second plan is in %v, want comment %d", found, first[0].ID)
		}
		if found := own(site, "first plan"); len(found) != 1 || found[0].ID != copied.ID {
			t.Errorf("the copy was touched: %v", found)
		}
		before := len(site.Calls())
		say(t, f, "second plan")
		for _, call := range site.Calls()[before:] {
			if !strings.HasPrefix(call, http.MethodGet) {
				t.Errorf("saying the same again calls %s", call)
			}
		}
	})
}

func TestTheLongestCommentFits(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		text := strings.Repeat("ü", f.Longest())
		say(t, f, text)
		if len(own(site, text)) != 1 {
			t.Error("it is not there")
		}
	})
}

func TestALostAnswerMakesNoSecondComment(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		pass := func(w http.ResponseWriter, r *http.Request, serve http.Handler) { serve.ServeHTTP(w, r) }
		site.Next(pass, forgetest.Lost)
		if _, err := f.Comment(t.Context(), pull, "plan"); err == nil {
			t.Error("the answer was lost, and there is no error")
		}
		say(t, f, "plan")
		if found := own(site, "plan"); len(found) != 1 {
			t.Errorf("%d comments, want 1", len(found))
		}
	})
}

func TestChecksGoFromPendingToTheirEnd(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		const context = "mainstay/a-cluster-with-a-rather-long-name/plan"
		seen := map[string]bool{}
		for _, state := range []forge.State{forge.Pending, forge.Pending, forge.Success, forge.Failure, forge.Stopped} {
			status := forge.Status{State: state, Title: strings.Repeat("waits ", 100), Context: context}
			if err := f.SetStatus(t.Context(), "abc123", status); err != nil {
				t.Fatalf("%s: %v", state, err)
			}
			last := site.Checks()[len(site.Checks())-1]
			if last.Commit != "abc123" || last.Name != context || !strings.HasPrefix(last.Title, "waits waits") {
				t.Errorf("%s sets %+v", state, last)
			}
			seen[last.State] = true
		}
		if len(seen) != 4 {
			t.Errorf("the forge tells %v apart, want four states", seen)
		}
	})
}

func TestAnOutageIsAnErrorAndNoRefusal(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.Next(forgetest.Outage)
		err := f.SetStatus(t.Context(), "abc", forge.Status{State: forge.Success, Context: "mainstay/a"})
		var refused *rest.RefusedError
		if err == nil || errors.As(err, &refused) {
			t.Errorf("error %v", err)
		}
		say(t, f, "plan")
	})
}

func TestTheForgeIsLeftAloneForAsLongAsItAsks(t *testing.T) {
	soon := time.Now().Add(time.Hour).Truncate(time.Second)
	for name, fault := range map[string]forgetest.Fault{
		"seconds":              forgetest.RetryAfter(3600),
		"an hour's calls":      forgetest.UsedUp(soon),
		"although it answered": forgetest.Slowed(3600),
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
				site.Next(fault)
				status := forge.Status{State: forge.Success, Context: "mainstay/a"}
				_ = f.SetStatus(t.Context(), "abc", status)
				err := open(t, site).SetStatus(t.Context(), "abc", status)
				var busy *rest.BusyError
				if !errors.As(err, &busy) || busy.Until.Before(soon.Add(-time.Minute)) {
					t.Errorf("error %v, want one that names the pause", err)
				}
				if calls := site.Calls(); len(calls) != 1 {
					t.Errorf("calls %v, want no second one", calls)
				}
			})
		})
	}
}

func TestARotatedTokenIsUsedAtOnce(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		say(t, f, "plan")
		site.SetToken("another")
		say(t, f, "next plan")
		if err := os.WriteFile(site.Access.TokenFile, []byte("wrong"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := f.Comment(t.Context(), pull, "last plan")
		helps := err != nil && strings.Contains(err.Error(), "docs/pull-requests.md")
		if !helps || strings.Contains(err.Error(), "wrong") {
			t.Errorf("error %v, want one that says what helps, without the token", err)
		}
	})
}

func TestNoTokenGoesToAnotherHost(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		site.Next(forgetest.Moved("https://elsewhere.example.com/"))
		if _, err := f.Comment(t.Context(), pull, "plan"); err == nil {
			t.Error("no error")
		}
		if calls := site.Calls(); len(calls) != 1 {
			t.Errorf("it follows: %v", calls)
		}
	})
}

// The other forges keep Git references for pull requests, which are the better source.
func TestOpenPullRequestsAreListedWhereNoReferencesAre(t *testing.T) {
	onEach(t, func(t *testing.T, site *forgetest.Site, f forge.Forge) {
		var want []forge.Pull
		for i := range 230 {
			open := forge.Pull{Number: i + 1, Branch: fmt.Sprintf("feature/%d", i)}
			want = append(want, open)
			site.Open(forgetest.Pull{Number: open.Number, Branch: open.Branch, Into: "main"})
		}
		site.Open(
			forgetest.Pull{Number: 301, Branch: "a", Into: "release"},
			forgetest.Pull{Number: 302, Branch: "b", Into: "main", Closed: true},
			forgetest.Pull{Number: 303, Branch: "main", Into: "main", Fork: true},
		)
		if kind := site.Repository.Kind; kind != forge.Azure && kind != forge.Bitbucket {
			want = nil
		}
		got, err := f.Pulls(t.Context(), "main")
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%d pull requests %v, error %v; want %d", len(got), got, err, len(want))
		}
	})
}

// Whoever may push to the branch can choose the address in mainstay.yaml.
func TestTheTokenGoesOnlyWhereTheRepositoryOrTheOperatorSays(t *testing.T) {
	const trusted = "http://code.lan:3000"
	for _, tc := range []struct {
		repo, page string
		ok         bool
	}{
		{"https://git.example.com/ops/deploy", "", true},
		{"https://git.example.com/ops/deploy", "https://Git.Example.com:443/x/ops/deploy", true},
		{"https://git.example.com/ops/deploy", "https://git.example.com:8443/ops/deploy", true},
		{"https://git.example.com/ops/deploy", "http://git.example.com/ops/deploy", false},
		{"https://git.example.com/ops/deploy", "https://git.example.com.evil.example/ops/deploy", false},
		{"https://git.example.com/ops/deploy", "https://git.example.com@evil.example/ops/deploy", false},
		{"https://git.example.com/ops/deploy", trusted + "/ops/deploy", true},
		{"http://git.lan:3000/ops/deploy", "http://git.lan:3000/ops/deploy", true},
		{"http://git.lan:3000/ops/deploy", "http://git.lan:3001/ops/deploy", false}, // a Pod may listen there
		{"git@git.example.com:ops/deploy", "https://git.example.com/ops/deploy", true},
		{"git@git.example.com:ops/deploy", "https://evil.example/ops/deploy", false},
		{"ssh://git@ssh.github.com:443/ops/deploy", "https://github.com/ops/deploy", true},
		{"https://acme.visualstudio.com/_git/ops", "https://dev.azure.com/acme/ops/_git/ops", true},
		{"/srv/deploy", "https://evil.example/ops/deploy", false},
		{"/srv/deploy", trusted + "/ops/deploy", true},
	} {
		access := forge.Access{Trusted: trusted}
		kind := forge.Gitea
		if strings.Contains(tc.page, "azure") {
			kind = forge.Azure
		}
		_, err := access.Open(forge.Find(tc.repo, kind, tc.page), "secret")
		if tc.ok != (err == nil) || err != nil && !strings.Contains(err.Error(), "--forge-url") {
			t.Errorf("%s with %s: error %v, want success: %t", tc.repo, tc.page, err, tc.ok)
		}
	}
	if _, err := new(forge.Access).Open(forge.Find("https://git.lan/a/b", forge.Bitbucket, ""), ""); err == nil {
		t.Error("the token of another host would go to bitbucket.org")
	}
}
