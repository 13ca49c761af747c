package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const followedProject = `services:
  site: {build: ., restart: always, depends_on: {job: {condition: service_completed_successfully}}}
  job: {image: app:1}
`

// followedApp is an application in a repository of its own.
type followedApp struct {
	*lifeRepo
	c     *teamCluster
	name  string
	files map[string][]byte
}

// onFollowingCluster runs a test once the cluster follows two applications, beside its own project.
func onFollowingCluster(t *testing.T, test func(t *testing.T, c *teamCluster, blog, wiki *followedApp)) {
	t.Parallel()
	aloneOnFollowingCluster(t, test)
}

func aloneOnFollowingCluster(t *testing.T, test func(t *testing.T, c *teamCluster, blog, wiki *followedApp)) {
	aloneOnTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.nodes["n1"].engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
			if cfg.Container.Name == "job" {
				return behaviourOf(cfg)
			}
			if lifetime, err := time.ParseDuration(variable(cfg.Env, "CRASH")); err == nil {
				return exitsWith(1, lifetime)
			}
			return c.behave(c.nodes["n1"], cfg)
		})
		blog, wiki := c.addApp("blog"), c.addApp("wiki")
		c.edit("mainstay.yaml", "rollbackOnFailure", "follow: [blog, wiki], rollbackOnFailure")
		c.commit("follow")
		c.awaitPhase(object.RevisionConverged)
		test(t, c, blog, wiki)
	})
}

func (c *teamCluster) addApp(name string) *followedApp {
	a := &followedApp{newLifeRepo(c.t), c, name, map[string][]byte{"compose.yaml": []byte(followedProject)}}
	a.release("echo compiled")
	a.addAs(name)
	return a
}

func (a *followedApp) addAs(name string) {
	a.c.files[name] = []byte(gitlink + a.head.String())
	const entry = "[submodule %q]\npath = %[1]s\nurl = ../%s\n"
	a.c.files[".gitmodules"] = fmt.Appendf(a.c.files[".gitmodules"], entry, name, filepath.Base(a.dir))
}

// release pushes new source code, whose build runs a script.
func (a *followedApp) release(script string) string {
	a.files["main.txt"] = fmt.Append(nil, a.name, time.Now())
	a.files["Dockerfile"] = []byte(servertest.Dockerfile(script))
	return a.push("release of " + a.name)
}

func (a *followedApp) pushProject(old, replacement string) string {
	a.files["compose.yaml"] = []byte(strings.Replace(followedProject, old, replacement, 1))
	return a.push("edit")
}

func (a *followedApp) push(message string) string {
	a.commit(a.files, message)
	time.Sleep(2 * time.Second)
	return a.head.String()
}

// awaitPhase waits for the verdict on the application's newest commit.
func (a *followedApp) awaitPhase(want string) (head *object.Revision) {
	a.t.Helper()
	a.c.await("there is no verdict on "+a.name, func() bool {
		head, _ = tables.RevisionOf(a.c.view(), a.name, a.head.String())
		return head != nil && head.Status.Phase != object.RevisionActive
	})
	if head.Status.Phase != want {
		a.t.Fatalf("%s is %+v, want %s", a.name, head.Status, want)
	}
	return head
}

func (a *followedApp) wantRunning(commit string) {
	a.t.Helper()
	time.Sleep(time.Minute)
	if got := builds.ActiveCommit(a.c.view(), a.name); got != commit {
		a.t.Fatalf("%s runs %.7s, want %.7s:\n%s", a.name, got, commit, a.c.cli("status"))
	}
}

func (c *teamCluster) expectOutput(line string, texts ...string) {
	c.t.Helper()
	servertest.ExpectTexts(c.t, line, strings.Join(strings.Fields(c.cli(line)), " "), texts...)
}

func TestFollowedRepositoryIsDeployedUnderItsOwnCommit(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		c.expectOutput("wait --commit "+blog.head.String(), "✓ blog")
		commit := blog.release("echo compiled")
		c.expectOutput("wait --commit "+commit, "✓ blog "+commit[:7])
		c.expectOutput("history", "[blog] release of blog")
		c.expectOutput("get builds -n blog", commit[:7])
		c.expectOutput("ps -n blog", commit[:7])
		c.expectOutput("status", "✓ Converged", "blog runs "+commit[:7])
		c.release(noFault)
		c.awaitPhase(object.RevisionConverged)
		blog.wantRunning(commit)
		servertest.ExpectTexts(t, "the commit status", c.commitStatus(commit), "success", "mainstay/lives/blog")
	})
}

func TestP15BrokenBuildRollsBackOnlyItsOwnRepository(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		good := blog.head.String()
		broken := blog.release("sleep 60; exit 1")
		other := wiki.release("echo compiled")
		c.release(noFault)
		c.expectOutput("wait --timeout 50s --commit "+other, "✓ wiki")
		c.expectOutput("status", "Not converged", broken[:7]+" is rolling out")
		c.expectOutput("wait --commit "+broken, "It was rolled back: "+good[:7])
		wiki.awaitPhase(object.RevisionConverged)
		c.awaitPhase(object.RevisionConverged)
		c.stop()
		c.startServer()
		blog.wantRunning(good)
		wiki.wantRunning(other)
		c.expectOutput("status", "Not converged", broken[:7]+" failed and was rolled back")
		servertest.ExpectTexts(t, "health", c.healthText(), broken[:7]+" of blog")
		blog.wantRunning(blog.release("echo compiled"))
		c.expectOutput("status", "✓ Converged")
	})
}

func TestP15FailureWithoutRollbackStaysWithItsRepository(t *testing.T) {
	for name, fail := range map[string]func(*followedApp){
		"build": func(a *followedApp) { a.release("exit 1") },
		"job":   func(a *followedApp) { a.pushProject("app:1", "app:"+tagCrash) },
	} {
		t.Run(name, func(t *testing.T) {
			onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
				c.edit("mainstay.yaml", "rollbackOnFailure: true", "rollbackOnFailure: false")
				c.commit("no rollbacks")
				c.awaitPhase(object.RevisionConverged)
				fail(blog)
				blog.awaitPhase(object.RevisionFailed)
				good := wiki.release("echo compiled")
				wiki.awaitPhase(object.RevisionConverged)
				c.edit("mainstay.yaml", "rollbackOnFailure: false", "rollbackOnFailure: true")
				c.release(noFault)
				c.awaitPhase(object.RevisionConverged)

				blog.push("this repairs nothing")
				blog.awaitPhase(object.RevisionFailed)
				wiki.release("exit 1")
				wiki.awaitPhase(object.RevisionFailed)
				wiki.wantRunning(good)
				blog.awaitPhase(object.RevisionFailed)

				blog.files["compose.yaml"] = []byte(followedProject)
				blog.release("echo compiled")
				blog.awaitPhase(object.RevisionConverged)
			})
		})
	}
}

func TestP16RefusedHeadMovesWithOrAfterTheClustersCommit(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		needsVariable := blog.pushProject("build: .", `build: ., environment: {A: "${A:?}"}`)
		blog.awaitPhase(object.RevisionRejected)
		c.files["variables.env"] = []byte("A=1\n")
		c.edit("mainstay.yaml", "follow:", "compose: [{files: [blog/compose.yaml], envFile: variables.env}], follow:")
		c.commit("set A")
		c.expectOutput("wait --commit "+c.git.head.String(), "✓")
		c.expectOutput("wait --commit "+needsVariable, "✓ blog")
		blog.wantRunning(needsVariable)

		blog.files["prod.yaml"] = blog.files["compose.yaml"]
		delete(blog.files, "compose.yaml")
		renamed := blog.push("rename")
		blog.awaitPhase(object.RevisionRejected)
		c.edit("mainstay.yaml", "blog/compose.yaml", "blog/prod.yaml")
		c.files["blog"] = []byte(gitlink + renamed)
		c.commit("rename")
		blog.wantRunning(renamed)
		servertest.ExpectTexts(t, "the commit status", c.commitStatus(renamed), "success", "mainstay/lives/blog")
		c.expectOutput("status", "✓ Converged")

		c.files["blog"] = []byte(gitlink + needsVariable) // P18
		c.commit("commit an outdated checkout")
		c.awaitPhase(object.RevisionConverged)
		blog.wantRunning(renamed)
	})
}

func TestP13FollowedRepositoryCannotActOnTheDataOfOthers(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		backup := c.enableBackups()
		blog.push("restore\n\nRestore-Volume: shop/data@" + backup)
		if head := blog.awaitPhase(object.RevisionConverged); len(head.Status.Restores) > 0 {
			t.Error("it has restored another project's volume")
		}
		c.expectOutput("status", "commit it in the cluster's")
		c.expectOutput("wait --commit "+blog.head.String(), "has no effect", "commit it in the cluster's")

		c.commit("restore\n\nRestore-Volume: shop/data@" + backup)
		c.expectOutput("wait --commit "+c.git.head.String(), "restored", "in the cluster's repository", "✓")
	})
}

func TestP13FollowedRepositoryRestoresItsVolumeWithARevert(t *testing.T) {
	aloneOnFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		project := strings.NewReplacer("build: .", "build: ., volumes: [data:/data]",
			"{image: app:1}", "{image: app:1, volumes: [data:/data]}\nvolumes: {data: {}}").Replace(followedProject)
		key := state.Key{Namespace: "blog", Name: "data"}
		rows := func() string {
			return filepath.Join(c.nodes["n1"].volumes, volumes.LastVolume(c.view(), key).Name, "rows")
		}
		blog.files["compose.yaml"] = []byte(project)
		blog.wantRunning(blog.push("add a database"))
		c.enableBackups()
		backup, _ := volumes.NewestBackup(c.view(), key)
		blog.files["compose.yaml"] = []byte(strings.Replace(project, "app:1", "app:2", 1))
		blog.wantRunning(blog.push("migrate"))
		must(t, os.WriteFile(rows(), []byte("damaged"), 0o600))

		blog.push("typo\n\nRestore-Volume: blog/data@0123abcd")
		wiki.release("echo compiled")
		c.release(noFault)
		c.awaitPhase(object.RevisionConverged)
		if head := blog.awaitPhase(object.RevisionFailed); !strings.Contains(head.Status.Message, "0123abcd") {
			t.Errorf("the verdict does not name the missing backup: %s", head.Status.Message)
		}

		blog.enterClone()
		line := "Restore-Volume: blog/data@" + backup.ID + " (cluster lives@main)"
		c.expectOutput("backup restore blog/data@"+backup.ID, "on the branch main", line)
		blog.files["compose.yaml"] = []byte(strings.Replace(project, "app:1", "app:3", 1))
		c.nodes["n1"].restic.SetDelay(20 * time.Second)
		commit := blog.push("revert\n\n" + line)
		time.Sleep(10 * time.Second)
		job, _ := state.Get[*batchv1.Job](c.view(), state.Key{Namespace: "blog", Name: "job"})
		if why := podcontrol.HeldReason(c.view(), job); !strings.Contains(why, "the restore of") {
			t.Errorf("the restore would evict the migration, which is held by %q", why)
		}
		c.nodes["n1"].restic.SetDelay(0)
		c.expectOutput("wait --commit "+commit, "restored blog/data", "in the repository of blog", "✓")
		if got, _ := os.ReadFile(rows()); string(got) != "1" {
			t.Errorf("the volume has %q", got)
		}

		blog.commit(blog.files, "restore\n\n"+line)
		blog.wantRunning(blog.push("later"))
		c.expectOutput("status", "was never the active one")
	})
}

func TestChecksApplyToEachFollowedRepository(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, wiki *followedApp) {
		c.edit("mainstay.yaml", "follow:", "checks: [test], follow:")
		base := c.pushChecked("wait for CI", object.CheckPassed)
		c.wantActive(base)
		before := blog.head.String()
		red, green := blog.release("echo compiled"), wiki.release("echo compiled")
		c.ci.Set(red, object.CheckFailed)
		c.ci.Set(green, object.CheckPassed)
		wiki.wantRunning(green)
		blog.wantRunning(before)
		c.expectOutput("wait --commit "+red, "the check test has failed")

		blog.addAs("staging")
		c.edit("mainstay.yaml", "follow: [", "follow: [staging, ")
		withStaging := c.pushChecked("add staging", object.CheckPassed)
		c.wantActive(base)
		c.ci.Set(red, object.CheckPassed)
		blog.wantRunning(red)
		c.wantActive(withStaging)

		both := blog.release("echo compiled")
		c.ci.Set(both, object.CheckPassed)
		c.expectOutput("wait --submodule staging --commit "+both, "✓ staging")
		c.expectOutput("wait --submodule blog --commit "+both, "✓ blog")
	})
}

func TestP18RebuildTakesTheHeadsOfFollowedRepositories(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		blog.wantRunning(blog.release("echo compiled"))
		head := blog.head.String()
		c.rebuild()
		blog.wantRunning(head)
		c.expectOutput("ps -n blog", head[:7])
	})
}

func TestWaitOutlastsARejectionWhoseCheckWasRerun(t *testing.T) {
	onCheckedCluster(t, func(t *testing.T, c *teamCluster) {
		commit := c.pushChecked("flaky", object.CheckFailed)
		time.AfterFunc(10*time.Second, func() { c.ci.Set(commit, object.CheckPassed) }) // as with a slow poll
		c.expectOutput("wait --commit "+commit, "✓")
	})
}

func TestSupersededCommitNamesItsSuccessorByItsHash(t *testing.T) {
	onFollowingCluster(t, func(t *testing.T, c *teamCluster, blog, _ *followedApp) {
		slow, next := blog.release("sleep 600"), blog.release("echo compiled")
		blog.wantRunning(next)
		servertest.ExpectTexts(t, "the commit status", c.commitStatus(slow), "by "+next[:12]+" before")
	})
}
