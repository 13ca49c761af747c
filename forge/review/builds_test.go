package review_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestCommentSaysWhatIsBuiltAndWhy(t *testing.T) {
	const services = "services:\n  web: {build: {args: [A=1]}}\n  worker: {build: {args: [A=1]}}\n"
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{
			"shop/compose.yaml": services,
			"shop/Dockerfile":   "FROM a\nCOPY src /src\n",
			"shop/src/main.sh":  "v1",
		})
		first, _ := state.Get[*object.ImageBuild](s.store.View(), state.Key{Namespace: "shop", Name: "web"})
		kept := &object.Build{Spec: object.BuildSpec{Image: first.Spec.Resolved.Image, Architecture: "amd64"}}
		kept.Namespace, kept.Name = "shop", object.BuildName(kept.Spec.Image, "amd64")
		kept.Status.Phase = object.BuildSucceeded

		s.write("shop/src/main.sh", "v2")
		active := &object.Revision{Spec: object.RevisionSpec{Commit: s.commit()}}
		active.Name = gitsync.RevisionName(active.Spec.Commit)
		s.activate()
		statetest.Update(t, s.store, func(tx *state.Txn) {
			tx.Create(kept)
			tx.Create(active)
		})
		defer s.startAndPoll()()
		s.pushPull("refs/pull/1/head", "shop/src/main.sh", "v3")
		s.pushPull("refs/pull/2/head", "shop/src/main.sh", "v1")
		s.pushPull("refs/pull/3/head", "shop/compose.yaml", strings.Replace(services, "A=1", "A=2", 1))
		s.pushPull("refs/pull/4/head", "shop/README.md", "new")
		s.awaitPolls()

		comments := s.forge.Recorded().Comments
		for number, want := range map[int]string{
			1: "- `service shop/web, service shop/worker`: will be built because of `shop/src/main.sh`\n",
			2: "- `service shop/web, service shop/worker`: needs no build",
			3: "- `service shop/web`: will be built because of its args\n",
		} {
			if !strings.Contains(comments[number], want) || strings.Contains(comments[number], "spec.") {
				t.Errorf("comment %d lacks %q, or has a generated field:\n%s", number, want, comments[number])
			}
		}
		if strings.Contains(comments[4], "built") {
			t.Errorf("a README causes a build:\n%s", comments[4])
		}
	})
}
