package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const declaredShared = "{x-mainstay: {shared: true}}"

// sharedProject is teamProject with a healthcheck, and with its ordinary files declared.
var sharedProject = strings.NewReplacer(
	"static: {}", "static: "+declaredShared,
	"media: {}", "media: "+declaredShared,
	"command: serve,", "command: serve, healthcheck: {test: [CMD, check], interval: 5s},",
).Replace(teamProject)

func TestP18WorkloadThatNeverStartedHasWrittenNothing(t *testing.T) {
	for name, f := range map[string]fault{"broken build": brokenBuild, "failed migration": failedMigration} {
		t.Run(name, func(t *testing.T) {
			onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
				c.enableBackups()
				web := c.serving("web")
				c.release(f)
				expectNoTexts(t, "the message", c.awaitRollback(), "volume", "shop/static", "shop/media")
				if c.serving("web").UID != web.UID {
					t.Error("web was replaced")
				}
			})
		})
	}
}

// The first release is superseded while it waits for its build, so only its revision could call it a writer.
func TestP18UnbuiltReleaseDoesNotBlockTheNextRollback(t *testing.T) {
	compose := strings.Replace(teamProject, "command: work, volumes: [media:/media]", "command: work", 1)
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		c.edit("shop/Dockerfile", "echo compiled", "sleep 600")
		c.commit("a slow build")
		c.awaitMessage("RUN sleep 600")
		status := c.cli("status")
		servertest.ExpectTexts(t, "status", status, "web (not updated)", "2 services not updated")
		expectNoTexts(t, "status", status, "web (not ready)")

		c.release(crashes)
		expectNoTexts(t, "the message", c.awaitRollback(), "volume")
	})
}

func TestP18SharedVolumesWithholdNoRollback(t *testing.T) {
	for name, f := range map[string]fault{
		"broken build":     brokenBuild,
		"failed migration": failedMigration,
		"crash":            writesAndCrashes,
		"import error":     listensAndCrashes,
	} {
		t.Run(name, func(t *testing.T) {
			onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
				image := c.serving("web").Spec.Containers[0].Image
				c.release(f)
				expectNoTexts(t, "the message", c.awaitRollback(), "volume")
				for _, service := range []string{"web", "worker"} {
					if got := c.serving(service).Spec.Containers[0].Image; got != image {
						t.Errorf("%s runs %s, want %s", service, got, image)
					}
				}
			})
		})
	}
}

func TestP16WithheldRollbackFollowsOnceTheVolumesAreDeclaredShared(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.release(writesAndCrashes)
		servertest.ExpectTexts(t, "the message", c.awaitFailure(),
			"not rolled back: the old image of service shop/web would start on volume media, volume static",
			"set x-mainstay.shared: true")

		c.edit("shop/compose.yaml", "static: {}", "static: "+declaredShared)
		c.edit("shop/compose.yaml", "media: {}", "media: "+declaredShared)
		c.commit("they are ordinary files")
		c.awaitRollback()
	})
}

func TestP18RollbackOfTheCommitThatAddsSharedKeepsTheOldContainer(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		old := c.serving("web")
		c.files["shop/compose.yaml"] = []byte(sharedProject)
		c.release(listensAndCrashes)
		c.awaitRollback()
		if c.serving("web").UID != old.UID {
			t.Error("web was replaced")
		}
	})
}

func TestP18CommitThatRemovesSharedProtectsTheVolumeAtOnce(t *testing.T) {
	onTeamCluster(t, sharedProject, func(t *testing.T, c *teamCluster) {
		c.edit("shop/compose.yaml", "static: "+declaredShared, "static: {}")
		c.release(writesAndCrashes)
		servertest.ExpectTexts(t, "the message", c.awaitFailure(), "not rolled back",
			"would start on volume static, which")
	})
}

func TestP18WriteToASharedVolumeIsNotBlamedOnAnother(t *testing.T) {
	const compose = `services: {web: {build: ., restart: always, volumes: [static:/static, data:/data]}}
volumes: {data: {}, static: ` + declaredShared + "}"
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		c.release(crashes)
		c.await("the commit does not fail", func() bool {
			c.nodes["n1"].engine.WriteToMount("/static")
			return c.head().Status.Phase == object.RevisionFailed
		})
		c.awaitRollback()
	})
}

func TestP18SQLiteOnTheVolumeOfAnImage(t *testing.T) {
	const compose = "services: {chat: {build: ., restart: unless-stopped, expose: [8000]}}"
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		old := c.serving("chat")
		c.release(crashes)
		c.await("the old container runs on", func() bool { return c.serving("chat") == nil })
		stopped := time.Now()
		c.await("the old release does not return", func() bool {
			pod := c.serving("chat")
			return pod != nil && pod.Spec.Containers[0].Image == old.Spec.Containers[0].Image
		})
		if gap := time.Since(stopped); gap > 30*time.Second {
			t.Errorf("it is back after %s", gap)
		}
		c.awaitRollback()

		c.release(writesAndCrashes)
		message := c.awaitFailure()
		servertest.ExpectTexts(t, "the message", message, "not rolled back", "a newer image may have changed")
		expectNoTexts(t, "the message", message, "shared")
	})
}

func TestP18ReleaseThatNeverGetsHealthyIsRolledBackWhileTheOldOneServes(t *testing.T) {
	const compose = `services:
  web:
    build: .
    restart: always
    healthcheck: {test: [CMD, check], interval: 5s}
    deploy: {update_config: {order: start-first}}`
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		old := c.serving("web")
		c.release(neverBecomesHealthy)
		servertest.ExpectTexts(t, "the message", c.awaitRollback(), object.NoProgressFor(2*time.Minute))
		if c.serving("web").UID != old.UID {
			t.Error("web was replaced")
		}
	})
}
