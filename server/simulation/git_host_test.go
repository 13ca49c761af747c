package simulation

import (
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/gitsync/checks"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// githubSites has a stand-in for each repository, by submodule.
type githubSites map[string]*forgetest.Site

func (all githubSites) open(submodule string) (forge.Forge, error) {
	return all[submodule].Access.Open(all[submodule].Repository, "")
}

func (all githubSites) openChecks(repo checks.Repository, _ object.ForgeSpec) (checks.Lister, error) {
	site := all[repo.Submodule]
	return site.Access.OpenChecks(checks.Repository{Own: site.Repository.URL}, object.ForgeSpec{})
}

func TestWaitMakesTheClusterPollAtOnce(t *testing.T) {
	onCheckedCluster(t, func(t *testing.T, c *teamCluster) {
		red := c.pushChecked("red", object.CheckFailed)
		time.Sleep(20 * time.Minute) // so that it is asked about only every two minutes
		c.ci.Set(red, object.CheckPassed)
		servertest.ExpectTexts(t, "wait after a rerun", c.cli("wait --commit "+red), "✓")

		c.poll = time.Hour
		c.useGitHost()
		c.restartWith(nil)
		time.Sleep(time.Minute)
		c.files["notes.txt"] = []byte("new")
		c.git.commit(c.files, "green") // without a webhook
		c.ci.Set(c.git.head.String(), object.CheckPassed)
		servertest.ExpectTexts(t, "wait", c.cli("wait --timeout 20s --commit "+c.git.head.String()), "✓")
	})
}
