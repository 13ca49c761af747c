package simulation

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// restoreTime is long enough for a broken head to fail first.
const restoreTime = 90 * time.Second

func (c *teamCluster) taint(node, key string) {
	const declaration = "{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {taints: [{key: %s, effect: %s}]}}"
	c.files["nodes.yaml"] = fmt.Appendf(nil, declaration, node, key, corev1.TaintEffectNoExecute)
}

func (c *teamCluster) hasTaint(name, key string) bool {
	node, _ := state.Get[*corev1.Node](c.view(), state.Key{Name: name})
	return slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool { return taint.Key == key })
}

// awaitRestore waits until the database runs on another volume, and has been migrated there.
func (c *teamCluster) awaitRestore(old string) {
	c.t.Helper()
	c.await("the database keeps its volume", func() bool { return c.database() != old })
	before := c.migrationCount()
	c.await("the migration does not run again", func() bool { return c.migrationCount() > before })
	time.Sleep(time.Minute)
	if c.serving("db") == nil || c.serving("web") == nil {
		c.t.Errorf("the project is down:\n%s", c.cli("status"))
	}
}

func TestP16AbandonWorksBehindABrokenBuild(t *testing.T) {
	for _, rollsBack := range []bool{true, false} {
		t.Run(fmt.Sprint("rollbackOnFailure=", rollsBack), func(t *testing.T) {
			onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
				c.edit("mainstay.yaml", "rollbackOnFailure: true", fmt.Sprint("rollbackOnFailure: ", rollsBack))
				c.enableBackups()
				c.startAgent("n2")
				c.nodes["n2"].restic.SetDelay(restoreTime)
				c.release(brokenBuild)
				c.awaitFailure()
				old := c.database()
				c.nodes["n1"].stop()
				time.Sleep(2 * time.Minute)

				c.taint("n1", corev1.TaintNodeOutOfService)
				c.commit("abandon n1")
				c.awaitFailure()
				if rollsBack {
					c.awaitRestore(old)
				}
				c.await("the project stays down", func() bool {
					db, web := c.serving("db"), c.serving("web")
					return db != nil && db.Spec.NodeName == "n2" && web != nil && web.Spec.NodeName == "n2"
				})
				if c.head().Status.RolledBack != rollsBack || !c.hasTaint("n1", corev1.TaintNodeOutOfService) {
					t.Errorf("the node is in service again, or the verdict is wrong: %+v", c.head().Status)
				}
			})
		})
	}
}

func TestP16RestoreWorksBehindABrokenHead(t *testing.T) {
	for name, f := range map[string]fault{"build": brokenBuild, "crash": writesAndCrashes} {
		t.Run(name, func(t *testing.T) {
			onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
				backup := c.enableBackups()
				c.release(f)
				c.awaitRollback()
				old := c.database()
				c.nodes["n1"].restic.SetDelay(restoreTime)
				c.files["README.md"] = []byte("Unlike an empty commit, this one asks for no other try.")
				c.commit("restore\n\nRestore-Volume: shop/data@" + backup)
				c.awaitRestore(old)
				c.awaitRollback()
			})
		})
	}
}

func TestP18RollbackWaitsForARestoreFromANewTarget(t *testing.T) {
	onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
		backup := c.enableBackups()
		c.release(brokenBuild)
		c.awaitRollback()
		old, target := c.database(), tables.Backups(c.view()).Repository
		moved := filepath.Join(t.TempDir(), "moved")
		must(t, os.Rename(target, moved))
		c.nodes["n1"].restic.SetDelay(restoreTime)
		c.edit("mainstay.yaml", target, moved)
		c.commit("restore\n\nRestore-Volume: shop/data@" + backup)
		servertest.ExpectTexts(t, "the message", c.awaitFailure(), "not rolled back: a restore is still reading")
		c.awaitRestore(old)
		c.awaitRollback()
	})
}

func TestPlanNamesARestoreThatIsRunning(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		backup := c.enableBackups()
		c.nodes["n1"].restic.SetDelay(restoreTime)
		c.commit("restore\n\nRestore-Volume: shop/data@" + backup)
		time.Sleep(restoreTime / 2)
		servertest.ExpectTexts(t, "the plan", c.cli("plan "+writeTree(t, c.files)),
			"volume shop/data is being restored")
	})
}

func TestPlanShowsSharedAsAKey(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		for _, volume := range []string{"static", "media"} {
			c.edit("shop/compose.yaml", volume+": {}", volume+": {x-mainstay: {shared: true}}")
		}
		plan := c.cli("plan " + writeTree(t, c.files))
		servertest.ExpectTexts(t, "the plan", plan, "x-mainstay.shared", `"stop-first" → "start-first"`)
		expectNoTexts(t, "the plan", plan, "annotations", "spec.strategy")
	})
}

func TestP18RollbackKeepsADrainThatIsNotAtFault(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.startAgent("n2")
		c.taint("n2", "maintenance")
		c.release(brokenBuild)
		servertest.ExpectTexts(t, "the message", c.awaitRollback(), "the rollback keeps the taints of n2")
		if !c.hasTaint("n2", "maintenance") {
			t.Error("the taint is gone")
		}
	})
}

func TestRollbackUndoesADrainThatIsAtFault(t *testing.T) {
	const compose = "services: {web: {image: app:1, restart: always}}"
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		c.taint("n1", "maintenance") // it is the only node
		c.commit("drain")
		c.awaitRollback()
		if c.hasTaint("n1", "maintenance") {
			t.Error("the taint is still there")
		}
	})
}

func TestRestoreRunsTheMigrationAgain(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		backup := c.enableBackups()
		old := c.database()
		c.commit("restore\n\nRestore-Volume: shop/data@" + backup)
		before := c.migrationCount()
		c.awaitPhase(object.RevisionConverged)
		if runs := c.migrationCount() - before; runs != 1 {
			t.Errorf("the commit has converged after %d migrations", runs)
		}
		l := &life{t: t, cluster: c.lifeCluster, repo: c.git}
		page := l.signIn().call(http.MethodGet, webui.Prefix+"data/commit?hash="+c.git.head.String(), "")
		servertest.ExpectTexts(t, "the plan", page, "then service migrate will run again")

		c.commit("undo\n\nRestore-Volume: shop/data@" + old)
		c.awaitPhase(object.RevisionConverged)
		c.commit("restore the uploads\n\nRestore-Volume: shop/media@latest")
		c.awaitPhase(object.RevisionConverged)
		if runs := c.migrationCount() - before; runs != 2 {
			t.Errorf("the migration has run %d times, want once for each restore of its database", runs)
		}
	})
}

func TestP13DatabaseThatIsSharedByMistakeIsBackedUpBeforeAMigration(t *testing.T) {
	project := strings.Replace(sharedProject, "data: {}", "data: {x-mainstay: {shared: true}}", 1)
	onTeamCluster(t, project, func(t *testing.T, c *teamCluster) {
		c.enableBackups()
		c.release(noFault)
		c.awaitPhase(object.RevisionConverged)
		isShared := volumes.IsDeclaredShared(c.view(), state.Key{Namespace: "shop", Name: "data"})
		if taken := c.backups("data").BeforeUpdates; !isShared || len(taken) != 1 {
			t.Errorf("shared is %t, and the backups are %+v", isShared, taken)
		}
	})
}

func TestBackupBeforeUpdateTakesTheDatabaseOfAMigration(t *testing.T) {
	onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
		c.enableBackups()
		c.nodes["n1"].restic.SetDelay(40 * time.Second)
		before := c.migrationCount()
		c.release(noFault)
		c.await("the migration does not run", func() bool { return c.migrationCount() > before })
		if taken := c.backups("data").BeforeUpdates; len(taken) != 1 || taken[0].Snapshot == "" {
			t.Errorf("the migration has begun with the backups %+v", taken)
		}
		for _, volume := range []string{"static", "media"} {
			if taken := c.backups(volume).BeforeUpdates; len(taken) > 0 {
				t.Errorf("the shared volume %s has the backups %+v", volume, taken)
			}
		}
		c.awaitPhase(object.RevisionConverged)

		c.nodes["n1"].restic.SetDelay(0)
		c.release(failedMigration)
		message := c.awaitRollback()
		backup := c.backups("data").BeforeUpdates[0].Snapshot
		servertest.ExpectTexts(t, "the message", message, "`Restore-Volume: shop/data@"+backup)
		servertest.ExpectTexts(t, "the list", c.cli("backup list shop/data"), "before commit "+c.git.head.String()[:7])

		c.edit("shop/Dockerfile", "echo compiled", "sleep 30; exit 1") // it outlasts the backup
		c.commit("break the build")
		expectNoTexts(t, "the message", c.awaitRollback(), "Restore-Volume", "data")
	})
}
