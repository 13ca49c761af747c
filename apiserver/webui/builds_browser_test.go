//go:build browser

package webui_test

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestBrowserFollowsABuildUntilItFails(t *testing.T) {
	b := &object.Build{ObjectMeta: meta("shop", strings.Repeat("3f", 12)+"-amd64", nil)}
	b.Spec = object.BuildSpec{ImageBuild: "checkout", Commit: commitHash(6), Node: "node-1", Attempt: 1}
	b.Status.Phase = object.BuildRunning
	b.Status.Steps = []object.BuildStep{
		{Name: "[build 1/4] FROM registry.example.com/golang:1.26@sha256:" + strings.Repeat("a1", 32), Done: true},
		{Name: "[build 2/4] RUN go mod download", Done: true, Cached: true},
		{Name: "[build 3/4] COPY . .", Done: true},
		{Name: "[build 4/4] RUN go build -o /checkout"},
	}
	report := effectOf(rollingUpdate("shop", "checkout"))
	report.Images = []plan.ImageChange{
		{Namespace: "shop", Titles: []string{"ImageBuild shop/checkout"}, Files: []string{"checkout/cart.go"}},
	}
	commit := revision(6, "Round the totals", object.RevisionActive, builds.Describe(b))
	recorded := recordedPlan(t, 6, report,
		change(deployment("shop", "checkout", "2.3"), deployment("shop", "checkout", "2.4")))
	s := startDemo(t, "healthy", b, commit, recorded)
	s.show("commits/"+commitHash(6), "RUN go build -o /checkout (running)")
	s.waitForText("will be built because of checkout/cart.go")
	s.inspectEverywhere("build-running")

	b, commit = b.DeepCopy(), commit.DeepCopy()
	b.Status.Phase = object.BuildFailed
	b.Status.Failure = &object.BuildFailure{
		Message: `process "/bin/sh -c go build -o /checkout" did not complete successfully: exit code: 1`,
		File:    "checkout/Dockerfile",
		Line:    5,
		Output:  "# example.com/checkout\n./cart.go:41:9: undefined: round\n" + markup,
	}
	commit.Status.Phase, commit.Status.Message = object.RevisionFailed, builds.Describe(b)
	statetest.Update(t, s.store, func(tx *state.Txn) {
		tx.SetStatus(b)
		tx.SetStatus(commit)
	})
	s.waitForText("undefined: round")
	s.want(`document.querySelector('main').innerText.match(/checkout.Dockerfile:5/g).length`, 1.0)
	s.inspectEverywhere("build-failed")
}

func TestBrowserShowsAServiceWithItsBuildAndVolume(t *testing.T) {
	s := startDemo(t, "healthy", builtProject(t)...)
	s.show("workload/Deployment/blog/my-web", "volume web_data")
	s.waitForText("SITE_TITLE")
	s.waitForText("www.example.com")
	s.want(`document.querySelector('[data-key=Live] a.hash').textContent`, commitHash(5)[:7])
	s.want(`/unlisted|mainstay.invalid/.test(document.querySelector('main').innerHTML)`, false)
	s.inspectEverywhere("service")
	s.show("build/blog/3f3f-amd64", "panic: "+markup)
	s.inspectEverywhere("build-log")
	s.show("volume/blog/web-data", "4f1c9a2e")
	s.inspectEverywhere("volume")
}

func TestBrowserShowsCommitsThatWaitForCI(t *testing.T) {
	const link = "https://ci.example.com/runs/1"
	objects := demo(t, "healthy")
	objects[0].(*object.Cluster).Status.Queue = []object.QueuedCommit{
		{Commit: commitHash(7), CheckResult: object.CheckResult{State: object.CheckFailed, Check: markup}},
		{Commit: commitHash(8), CheckResult: object.CheckResult{State: object.CheckPending, Check: "test", Link: link}},
	}
	objects[0].(*object.Cluster).Status.Queue[1].Since = metav1.Now()
	s := startSite(t, objects)
	s.waitForText("the check test has not finished")
	s.show("commits", "the check "+markup+" has failed")
	s.want(`Boolean(document.querySelector('a[href="`+link+`"]'))`, true)
	s.inspectEverywhere("checks")
}

func TestBrowserListsPreviewsAndFollowedRepositories(t *testing.T) {
	objects := demo(t, "healthy")
	const address = "https://shop-pr-7.example.com/"
	status := &objects[0].(*object.Cluster).Status
	status.Followed = []object.FollowedStatus{{Name: "blog", Repo: "example.com:blog.git", Branch: "main"}}
	status.Previews = []object.Preview{
		{Namespace: "shop-pr-7", Pull: 7, Branch: "basket", Phase: object.PreviewRunning},
		{Namespace: "shop-pr-8", Pull: 8, Branch: "tax", Phase: object.PreviewFailed, Message: "<b id=markup>"},
	}
	status.Previews[0].Deployed = &object.DeployedPreview{URL: address}
	s := startSite(t, objects)
	s.waitForText("pull request 8")
	s.wantLinks("[data-key^=shop-pr] a", address)
	s.inspect("previews")
	s.show("commits", "example.com:blog.git")
	s.inspect("followed")
}
