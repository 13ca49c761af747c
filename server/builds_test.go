package server

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const builtCompose = `name: shop
services:
  web: {build: app}
  worker: {build: app, command: [work]}
  mailer: {image: shop-web, command: [mail]}
`

func TestPushToHostedRepositoryBuildsComposeServices(t *testing.T) {
	t.Parallel()
	s := newHostedRepoFixture(t, map[string]string{
		"compose.yaml":   builtCompose,
		"app/Dockerfile": servertest.Dockerfile("echo compiled"),
		"app/main.txt":   "1",
	})
	running, _ := s.startUp(t)
	ada := s.gitUser(t, running, s.repo, object.RolePush)
	ada.must(t, words("push -o wait CLUSTER main"), "Rollout complete")
	if n := state.Len[*object.Build](running.store.View()); n != 1 {
		t.Errorf("two services with the same inputs have %d Builds", n)
	}
	for _, service := range []string{"worker", "mailer"} {
		_, text := servertest.RunCLI(t, s.kubeconfig(t), "logs -n shop build/"+service)
		servertest.ExpectTexts(t, "the output of the build of "+service, text, "compiled\n")
	}

	ada.write(t, "app/Dockerfile", servertest.Dockerfile("echo undefined-symbol; exit 1"))
	pushed, _ := ada.git(words("push -o wait CLUSTER main")...)
	t.Log(pushed)
	servertest.ExpectTexts(t, "the push", pushed, "will be built because of app/Dockerfile",
		"Building service shop/web on node",
		"  COPY main.txt /", "  RUN echo undefined-symbol; exit 1",
		"failed: app/Dockerfile:3: ", ":   undefined-symbol")
	_, text := servertest.RunCLI(t, s.kubeconfig(t), "logs --commit "+s.head(t))
	servertest.ExpectTexts(t, "the commit's logs", text, "undefined-symbol\n")
	if strings.Contains(text, "Only the end") {
		t.Errorf("the builder was not asked: %s", text)
	}
}

func TestBuildReadsItsContextFromTheNextLeader(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{
		"web.yaml":       servertest.BuiltWeb,
		"app/Dockerfile": servertest.Dockerfile("echo compiled"),
		"app/main.txt":   strings.Repeat("source", 1<<20),
	})
	old := c.leader(t)
	builder, peer := newTestNode(t, "n1"), newTestNode(t, "n2")
	hasBegun, mayGoOn := make(chan struct{}), make(chan struct{})
	begin := sync.OnceFunc(func() { close(hasBegun) })
	for _, n := range []*testNode{builder, peer} {
		n.host.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "Build" {
				begin()
				select {
				case <-mayGoOn:
				case <-ctx.Done():
				}
			}
			return nil
		})
		n.startAgent(t, c.servers[old], c.fixtures[old].token(t, join.TokenRequest{Role: object.RoleAgent}))
	}
	until(t, c.servers[old], "both nodes are Ready", nodesReady("n1", "n2"))
	<-hasBegun
	c.stop(t, old)
	close(mayGoOn)
	next := c.servers[c.leader(t, old)]
	until(t, next, "3 Pods run", servertest.Converged(3))
	until(t, next, "both nodes have the image", func(r state.Reader) bool {
		all := slices.Collect(state.List[*object.Build](r, ""))
		return len(all) == 1 && len(builds.Holders(r, all[0])) == 2
	})
}

func TestDrillBuilds(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"web.yaml": servertest.BuiltWeb, "app/Dockerfile": servertest.Dockerfile("echo compiled"), "app/main.txt": "1",
	}
	newFixture(t, files).expectDrill(t, "The drill passed", "the build of image default/web",
		"Limits of this drill:", "is not isolated")
}

func TestDrillReportsFailedBuild(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"web.yaml": servertest.BuiltWeb, "app/Dockerfile": servertest.Dockerfile("exit 1"), "app/main.txt": "1",
	}
	newFixture(t, files).expectDrill(t, "The drill failed", "app/Dockerfile:3: ")
}
