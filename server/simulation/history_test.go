package simulation

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func (c *teamCluster) timeline(arguments string) (timeline usage.Timeline) {
	c.t.Helper()
	out := c.cli("top -o json " + arguments)
	if err := json.Unmarshal([]byte(out), &timeline); err != nil {
		c.t.Fatalf("top %s: %s", arguments, out)
	}
	return timeline
}

// measuredMinutes counts the points of the service web in the last hour.
func (c *teamCluster) measuredMinutes() int {
	c.t.Helper()
	points := c.timeline("--since 1h shop/web").Subjects[0].Values[usage.Memory]
	return len(slices.DeleteFunc(points, func(value float32) bool { return value == usage.Unknown }))
}

func TestHistoryMarksANightAndOutlivesTheService(t *testing.T) {
	onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
		c.release(crashes)
		c.await("nothing is rolled back", func() bool { return len(c.timeline("--since 1h").Events) >= 3 })
		time.Sleep(5 * time.Minute)
		c.nodes["n1"].stop()
		time.Sleep(10 * time.Minute)
		c.startAgent("n1")
		time.Sleep(5 * time.Minute)
		c.expectOutput("top --since 1h shop/web", "MEMORY", "RESTARTS", "EVENTS", "rollback", "alert for", "n1")

		before := c.measuredMinutes()
		c.stop()
		c.startServer()
		c.files["shop/compose.yaml"] = []byte("services: {other: {image: app:1, restart: always}}\n" +
			"volumes: {data: {}, static: {}, media: {}}\n")
		c.commit("replace the services\n\nDelete-Objects: 100\n" +
			"Replace-Mounts: shop/db, shop/migrate, shop/nginx, shop/web, shop/worker")
		time.Sleep(20 * time.Minute)
		if after := c.measuredMinutes(); after < before {
			t.Errorf("%d minutes are left of %d", after, before)
		}
		c.expectOutput("top --since 7d", "shop/web (removed)", "shop/other", "NODE", "replace the services")
		c.expectOutput("top --since 31d", "from 1m to 30d")
		c.expectOutput("top --since 1h shop/wbe", "nothing named")
	})
}

// releaseWithAnotherCommit pushes a release, and on top of it a commit that changes no service.
func (c *teamCluster) releaseWithAnotherCommit() {
	time.Sleep(time.Second)
	c.files["shop/main.txt"] = []byte("pushed together")
	c.git.head = c.git.newCommit(c.git.head, c.files, "release")
	c.files["README.md"] = []byte("The shop")
	c.commit("write the README")
	c.awaitPhase(object.RevisionConverged)
}

func TestHistoryOfAServiceHasAPushOfSeveralCommits(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.releaseWithAnotherCommit()
		time.Sleep(time.Minute)
		c.expectOutput("top --since 1h shop/web", "write the README")
		expectNoTexts(t, "the history of db", c.cli("top --since 1h shop/db"), "write the README")
		b := (&life{t: t, cluster: c.lifeCluster, repo: c.git}).signIn()
		page := b.call(http.MethodGet, webui.Prefix+"data/workload?kind=Deployment&namespace=shop&name=web", "")
		servertest.ExpectTexts(t, "the page of web", page, "Pushed with ", "write the README")
	})
}

func TestHistorySurvivesAChangeOfLeader(t *testing.T) {
	t.Parallel()
	runTeamCluster(t, teamProject, (*lifeCluster).useThreeServers, func(t *testing.T, c *teamCluster) {
		time.Sleep(20 * time.Minute)
		before := c.measuredMinutes()
		for _, m := range c.servers.members {
			if m.running.Load().Store.IsLeader() {
				m.stop()
				c.awaitLeader(m)
				break
			}
		}
		c.awaitPhase(object.RevisionConverged)
		if after := c.measuredMinutes(); before < 20 || after < before-2 {
			t.Errorf("the new leader has %d of %d minutes", after, before)
		}
		c.expectOutput("top --since 1d", "deploy", "release")
	})
}

// behaveAlso changes what the next containers of n1 do.
func (c *teamCluster) behaveAlso(change func(container string, b *runtimetest.Behaviour)) {
	n := c.nodes["n1"]
	n.engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
		b := c.behave(n, cfg)
		change(cfg.Container.Name, &b)
		return b
	})
}

func TestStatusNamesOldImages(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		expectNoTexts(t, "the status", c.cli("status"), "older than")
		c.behaveAlso(func(container string, b *runtimetest.Behaviour) {
			b.ImageCreated = time.Now().AddDate(0, 0, -map[string]int{"db": 100, "nginx": 80}[container])
		})
		c.edit("shop/compose.yaml", "db: {image: app:1", "db: {image: app:2")
		c.edit("shop/compose.yaml", "depends_on: [web]", "depends_on: [web], init: true")
		c.commit("change the images")
		time.Sleep(5 * time.Minute)
		c.expectOutput("status", "older than 90 days: app:2 (100 days); `mainstay update`")
	})
}

func TestWaitShowsTheRollbackBeforeTheCause(t *testing.T) {
	onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
		c.release(crashes)
		c.awaitRollback()
		out := c.cli("wait --commit " + c.git.head.String())
		rollback, cause := strings.Index(out, "rolled back"), strings.Index(out, "exited with code 1")
		if rollback < 0 || cause < rollback || strings.Contains(out, " → ") {
			t.Errorf("wait prints:\n%s", out)
		}
		c.expectOutput("describe revision "+c.head().Name, " → ")
	})
}
