//go:build browser

package webui_test

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const demoRepository = "https://github.com/shop/deploy"

// wantLinks checks the addresses of the links that a selector finds, joined by spaces.
func (b *browser) wantLinks(selector, want string) {
	b.t.Helper()
	b.want("[...document.querySelectorAll(`"+selector+"`)].map(a => a.href).join(' ')", want)
}

func TestBrowserLinksCommitsAndFilesToGitHost(t *testing.T) {
	s := startDemo(t, "healthy")
	s.show("commits/"+commitHash(5), "checkout:2.3")
	s.wantLinks(".buttons a", demoRepository+"/commit/"+commitHash(5))
	s.wantLinks("#plan .hosted[href*=checkout]", demoRepository+"/blob/"+commitHash(5)+"/shop/checkout.yaml#L1 "+
		demoRepository+"/edit/main/shop/checkout.yaml#L1")
	s.want(`document.querySelector('.title').innerText.includes('Converged')`, true)
	s.want(`document.querySelector('main').innerText.includes('Active')`, false)
	s.inspectEverywhere("healthy-commit")
	s.eval(`document.querySelector('.buttons button').click()`)
	s.waitForText("git revert -m 1 " + commitHash(5)[:12])
	s.inspectEverywhere("healthy-revert")

	s.show("workload/Deployment/shop/checkout", "Manifest")
	s.wantLinks(".buttons a[target]", demoRepository+"/edit/main/shop/checkout.yaml#L1")
	s.inspectEverywhere("healthy-workload")
}

func TestBrowserLinksOnlyFilesOfTheRepository(t *testing.T) {
	rejected := revision(6, "Add a base", object.RevisionRejected, "")
	rejected.Spec.Inputs = []object.RemoteInput{{Type: "git", URL: "https://example.com/org/base.git"}}
	rejected.Status.Problems = []object.Problem{
		{Path: "example.com/org/base/web.yaml", Line: 2, Message: "in a remote base"},
		{Path: "redis-1.2.0.tgz/templates/a.yaml", Line: 2, Message: "in a remote chart"},
		{Path: "clusters/prod/a #{line}.yaml", Line: 7, Message: "below --path"},
	}
	s := startDemo(t, "healthy", rejected)
	s.show("commits/"+commitHash(6), "redis-1.2.0.tgz/templates/a.yaml:2")
	const file = "/clusters/prod/a%20%23%7Bline%7D.yaml#L7"
	s.wantLinks(".rows a", demoRepository+"/blob/"+commitHash(6)+file+" "+demoRepository+"/edit/main"+file)
}
