package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// failRegistryFor makes all builds fail for some time, as if their base image could not be pulled.
func (c *builtCluster) failRegistryFor(outage time.Duration) {
	end := time.Now().Add(outage)
	for _, n := range c.nodes {
		n.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "Build" && time.Now().Before(end) {
				return &runtime.BuildError{Message: "503 Service Unavailable", RegistryUnavailable: true}
			}
			return nil
		})
	}
}

func TestBuildOutlastsAnOutageOfItsRegistry(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		c.failRegistryFor(3 * time.Minute)
		c.push(map[string]string{"app/main.txt": "2"})
		c.awaitMessage("will be retried, because a registry is unavailable: 503")
		c.awaitPhase(object.RevisionConverged)
		if builds := c.calls("Build"); builds > 8 {
			t.Errorf("the registry was asked %d times", builds)
		}

		c.failRegistryFor(15 * time.Minute)
		c.push(map[string]string{"app/main.txt": "3"})
		c.awaitPhase(object.RevisionFailed)
		c.await("the build is not retried", func() bool { return c.head().Status.Phase == object.RevisionConverged })
		c.expectServing()
	})
}

func TestCommitChoosesTheBuilder(t *testing.T) {
	onBuiltCluster(t, false, func(t *testing.T, c *builtCluster) {
		const node = `{apiVersion: v1, kind: Node, metadata: {name: %s, labels: {mainstay.dev/builder: "true"}}}`
		for _, name := range []string{"n2", "n3"} {
			c.push(map[string]string{"node.yaml": fmt.Sprintf(node, name), "app/main.txt": name})
			c.awaitPhase(object.RevisionConverged)
			if builder := c.build().Spec.Node; builder != name {
				t.Errorf("%s has built the image, want %s", builder, name)
			}
		}
	})
}

func TestP7ServiceNamesTheCommitThatChangedWhatItRuns(t *testing.T) {
	const compose = "services: {web: {build: ., restart: always, command: '${MODE:-a}'}}"
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		for i, change := range []func(){
			func() { c.files["shop/main.txt"] = []byte("a fix") },
			func() { c.edit("shop/Dockerfile", "main.txt", "*.txt") },
			func() { c.files["shop/more.txt"] = []byte("new") },
			func() { delete(c.files, "shop/more.txt") },
			func() { c.files["shop/.env"] = []byte("MODE=b") },
			func() {
				c.files["shop/conf/a.conf"] = []byte("a")
				c.edit("shop/compose.yaml", "restart:", "volumes: ['./conf:/conf:ro'], restart:")
			},
			func() { c.files["shop/conf/a.conf"] = []byte("b") },
		} {
			change()
			c.git.commit(c.files, "the change")
			want := c.git.head.String()
			c.files["README.md"] = fmt.Append(nil, i)
			c.git.commit(c.files, "in the same push")
			c.awaitPhase(object.RevisionConverged)
			web, _ := state.Get[*appsv1.Deployment](c.view(), state.Key{Namespace: "shop", Name: "web"})
			if got := tables.SourceOf(c.view(), web).Spec.Commit; got != want {
				t.Errorf("after change %d, the service names commit %s, want %s", i, got, want)
			}
			servertest.ExpectTexts(t, "the replica", c.cli("describe pod -n shop "+c.serving("web").Name), want[:7])
		}
	})
}

func TestP7ServiceDoesNotNameTheChangeOfAnotherOnesFile(t *testing.T) {
	onTeamCluster(t, "services: {web: {build: ., restart: always}}", func(t *testing.T, c *teamCluster) {
		c.files["shop/a.conf"] = []byte("a")
		c.edit("shop/compose.yaml", "always}", "always, volumes: ['./a.conf:/a.conf:ro']}, db: {image: 'app:1'}")
		c.git.commit(c.files, "add the database")
		want := c.git.head.String()
		c.files["shop/a.conf"] = []byte("b")
		c.git.commit(c.files, "in the same push")
		c.awaitPhase(object.RevisionConverged)
		db, _ := state.Get[*appsv1.Deployment](c.view(), state.Key{Namespace: "shop", Name: "db"})
		if got := tables.SourceOf(c.view(), db).Spec.Commit; got != want {
			t.Errorf("the database names commit %s, want %s", got, want)
		}
	})
}

func TestP15TypoDoesNotTurnABuildIntoAPull(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.edit("shop/Dockerfile", "main.txt", "mian.txt")
		plan := c.cli("plan " + writeTree(t, c.files))
		servertest.ExpectTexts(t, "the plan", plan, "mian.txt is not in Git", "would reject")
		expectNoTexts(t, "the plan", plan, "nodes pull it")
		c.commit("a typo")
		c.awaitPhase(object.RevisionRejected)
	})
}

func TestP11BuildArgumentsAndStepsShowNoPassword(t *testing.T) {
	const compose = "services: {web: {restart: always, build: {args: {NPM_TOKEN: hunter2-a}}}}"
	onTeamCluster(t, compose, func(t *testing.T, c *teamCluster) {
		c.edit("shop/compose.yaml", "hunter2-a", "hunter2-b, INDEX: 'https://ci:hunter2-c@example.com'")
		c.edit("shop/Dockerfile", "echo compiled", "echo hunter2-b https://ci:hunter2-d@example.com; sleep 60")
		dir := writeTree(t, c.files)
		plan := c.cli("plan " + dir)
		servertest.ExpectTexts(t, "the plan", plan, "will be built because of", "its args")
		expectNoTexts(t, "the plan", plan, "hunter2", object.BuiltImageHost)
		expectNoTexts(t, "the JSON", c.cli("plan -o json "+dir), "hunter2")
		c.commit("change the token")
		c.awaitMessage("sleep 60")
		expectNoTexts(t, "the message", c.head().Status.Message, "hunter2")
	})
}

func TestServiceShowsTheStateOfABuildThatItShares(t *testing.T) {
	onTeamCluster(t, teamProject, func(t *testing.T, c *teamCluster) {
		c.edit("shop/Dockerfile", "echo compiled", "echo mistaken; sleep 30; exit 1")
		c.commit("break the build")
		c.awaitMessage("sleep 30")
		servertest.ExpectTexts(t, "the service", c.cli("describe shop/web"), "not live yet")
		c.awaitRollback()
		expectNoTexts(t, "the service", c.cli("describe shop/web"), "not live yet")
		servertest.ExpectTexts(t, "the log", c.cli("logs build/web -n shop"), "mistaken")
	})
}
