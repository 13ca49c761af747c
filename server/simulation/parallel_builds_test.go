package simulation

import (
	"cmp"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func TestSlowBuildDelaysNoOtherProject(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.files["blog/compose.yaml"] = []byte("services: {site: {build: ., restart: always}}\n")
		c.files["blog/Dockerfile"], c.files["blog/main.txt"] = []byte(servertest.Dockerfile("sleep 100")), []byte("1")
		c.commit("a slow build")
		time.Sleep(5 * time.Second)
		old, start := c.serving("web"), time.Now()
		c.release(noFault)
		c.await("web is old", func() bool { return cmp.Or(c.serving("web"), old).UID != old.UID })
		if took := time.Since(start); took > 30*time.Second {
			t.Errorf("the fix took %s", took)
		}
		c.awaitPhase(object.RevisionConverged)
	})
}
