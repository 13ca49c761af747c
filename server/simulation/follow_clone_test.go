package simulation

import (
	"os"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// enterClone changes to a new clone of the repository.
func (r *lifeRepo) enterClone() {
	r.t.Chdir(r.t.TempDir())
	must(r.t, os.CopyFS(".git", os.DirFS(r.dir)))
	clitest.Shell(r.t, "mkdir -p .git/refs; git reset -q --hard; git remote add origin "+r.dir)
}

func TestCommandsInAnApplicationsCloneUseTheClustersSettings(t *testing.T) {
	aloneOnFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.enableBackups()
		blog.files["prod.yaml"] = []byte(followedProject +
			"  report: {image: app:1, x-mainstay: {schedule: '0 5 * * *'}}\n")
		blog.wantRunning(blog.push("add production"))
		c.edit("mainstay.yaml", "follow:", "compose: [{files: [blog/prod.yaml]}], follow:")
		c.commit("use production")
		c.awaitPhase(object.RevisionConverged)

		wiki.enterClone()
		c.expectOutput("wait", `"release of wiki" converged`)

		blog.enterClone()
		clitest.Shell(t, "echo 'services: {dev: {image: dev, env_file: .env}}' >compose.yaml")
		c.expectOutput("lint", "as the submodule blog")
		expectNoTexts(t, "lint", c.cli("lint"), ".env")
		expectNoTexts(t, "logs", c.cli("logs site"), "several projects")
		c.expectOutput("restart site", "git add prod.yaml &&", "blog/site")
		c.expectOutput("set image job=app:2", "git add prod.yaml &&")
		c.expectOutput("plan", "as blog", "app:2")
		for _, line := range []string{"run report", "restart wiki/site", "abandon n2", "backup restore shop/data"} {
			c.expectOutput(line, "this command in a clone of "+c.git.dir)
			expectNoTexts(t, line, c.cli(line), "git commit")
		}
		clitest.Shell(t, "echo '  bad: {image: app:1, privileged: true}' >>prod.yaml")
		c.expectOutput("lint", "prod.yaml:", "privileged")
		c.expectOutput("plan", "would reject")
	})
}

func TestCommandsInTheClustersCloneKnowTheApplicationsCommits(t *testing.T) {
	aloneOnFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		wiki.wantRunning(wiki.release("echo compiled"))
		good, broken := blog.head.String(), blog.release("exit 1")
		blog.wantRunning(good)
		c.expectOutput("history", "restored [blog] (the commit that ran before "+broken[:7])

		c.git.enterClone()
		c.expectOutput("revert", broken[:7]+" of blog", blog.dir, "--to")
		clitest.Shell(t, "git diff --exit-code HEAD")
		c.expectOutput("history blog/site", "in another repository", blog.dir)
		c.edit("mainstay.yaml", "follow:", "checks: [test], follow:")
		must(t, os.WriteFile("mainstay.yaml", c.files["mainstay.yaml"], 0o600))
		c.expectOutput("plan", "spec.checks cannot take effect")

		c.edit("mainstay.yaml", "checks:", "chekcs:")
		c.commit("typo")
		c.awaitPhase(object.RevisionRejected)
		wiki.wantRunning(wiki.release("echo compiled"))
		c.git.enterClone()
		c.expectOutput("revert", "Returned 1 file")

		blog.enterClone()
		c.expectOutput("revert", "to "+good[:7])
	})
}

func TestHistoryAndBlameShowAFollowedProjectsOwnCommits(t *testing.T) {
	aloneOnFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		first := blog.head.String()
		edit := blog.pushProject("{image: app:1}", "{image: app:2, environment: {MODE: '${MODE:-}'}}")
		other := blog.release("echo compiled")
		blog.wantRunning(other)
		c.files["blog.env"] = []byte("MODE=fast\n")
		c.edit("mainstay.yaml", "follow:", "compose: [{files: [blog/compose.yaml], envFile: blog.env}], follow:")
		c.commit("set a variable")
		c.awaitPhase(object.RevisionConverged)

		blog.enterClone()
		c.expectOutput("history job", edit[:7], "app:2", first[:7])
		c.expectOutput("blame job", edit[:7], "blog/compose.yaml:3", "- - - blog.env:1", "in the cluster's repository")
		c.expectOutput("diff "+first+" "+edit, "blog/job", "app:2")
		c.expectOutput("history shop/web", "in another repository", c.git.dir)

		c.git.enterClone()
		must(t, os.CopyFS("blog/.git", os.DirFS(blog.dir)))
		clitest.Shell(t, "mkdir -p blog/.git/refs")
		c.expectOutput("history blog/job", edit[:7], "app:2")
		c.expectOutput("blame blog/job", edit[:7], c.git.head.String()[:7], "blog.env:1")
	})
}
