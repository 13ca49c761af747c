//go:build integration

package simulation

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func (all githubSites) calls() (sent, counted int) {
	for _, site := range all {
		sent, counted = sent+len(site.Calls()), counted+site.Counted()
	}
	return sent, counted
}

func TestIdleClusterStaysFarBelowGitHubsRateLimit(t *testing.T) {
	sites := githubSites{}
	for _, name := range []string{"", "blog", "wiki", "a", "b", "c", "d", "e", "f", "g", "h"} {
		sites[name] = forgetest.NewSite(t, forge.GitHub)
		sites[name].BypassNetwork()
	}
	runCI := func(submodule, commit, state string) {
		for _, job := range []string{"test", "lint", "docs", "scan"} {
			jobs := []forgetest.Job{{Name: job, State: state}}
			sites[submodule].AddRun(forgetest.Run{Commit: commit, Workflow: "CI of " + job, State: state, Jobs: jobs})
		}
	}
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		apps := []*followedApp{blog, wiki}
		for _, name := range "abcdefgh" {
			apps = append(apps, c.addApp(string(name)))
			c.edit("mainstay.yaml", "follow: [", fmt.Sprintf("follow: [%c, ", name))
		}
		c.commit("follow more")
		c.awaitPhase(object.RevisionConverged)
		c.sites, c.poll = sites, 15*time.Second
		c.restartWith(nil)
		const settings = "checks: [test], previews: {project: blog, domain: test.example.com}, "
		c.edit("mainstay.yaml", "follow:", settings+"follow:")
		c.commit("checks and previews")
		runCI("", c.git.head.String(), "success")
		for _, a := range apps {
			for number := 1; number <= 3; number++ {
				p := c.newPull(number)
				p.repo, p.dir, p.files, p.head = a.lifeRepo, "", maps.Clone(a.files), a.head
				p.push(noFault)
				sites[a.name].Open(forgetest.Pull{Number: number, Branch: p.Branch, Target: "main"})
			}
		}
		time.Sleep(time.Minute)
		red := wiki.release("echo compiled")
		runCI("wiki", red, "failure")
		time.Sleep(10 * time.Minute)
		c.expectOutput("wait --commit "+red, "the check test has failed")
		servertest.ExpectTexts(t, "the comment", fmt.Sprint(sites["blog"].Comments(3)), "The preview is running")
		servertest.ExpectTexts(t, "the comment", fmt.Sprint(sites["h"].Comments(3)), "### ")

		sentBefore, countedBefore := sites.calls()
		time.Sleep(15 * time.Minute)
		sent, counted := sites.calls()
		sent, counted = 4*(sent-sentBefore), 4*(counted-countedBefore)
		t.Logf("%d calls an hour, of which %d count", sent, counted)
		if counted > 200 {
			t.Error("that is more than 200")
		}
	})
}
