package review_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestPullRequestOfAFollowedRepositoryGetsItsPlanThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const project = "services: {web: {image: web:1, restart: always}}\n"
		s := newFixture(t, map[string]string{"shop/compose.yaml": project})
		app := &fixture{t: t, dir: t.TempDir(), forge: &forgetest.Fake{}}
		app.git("init", "-q", "-b", "main")
		app.write("compose.yaml", project)
		pin := object.Pin{Path: "shop", Repo: app.dir, Branch: "main", Commit: app.commit()}
		s.git("rm", "-qr", "shop")
		s.git("-c", "protocol.file.allow=always", "submodule", "add", app.dir, "shop")
		s.write("mainstay.yaml", strings.Replace(settings, "pullRequests", "follow: [shop], pullRequests", 1))
		active := &object.Revision{Spec: object.RevisionSpec{Commit: s.commit(), Sequence: 1, Pins: []object.Pin{pin}}}
		active.Name = gitsync.RevisionName(active.Spec.Commit)
		statetest.Update(t, s.store, func(tx *state.Txn) {
			tx.Create(active)
			tables.UpdateClusterStatus(tx, func(status *object.ClusterStatus) {
				status.Revision = active.Name
				status.SetFollowed(active.Spec.Pins)
			})
		})
		s.openForge = func(submodule string) (forge.Forge, error) {
			return map[string]forge.Forge{"": s.forge, "shop": app.forge}[submodule], nil
		}
		defer s.startAndPoll()()

		commit := app.pushPull("refs/pull/7/head", "compose.yaml", strings.Replace(project, "web:1", "web:2", 1))
		app.forge.Open(forge.Pull{Number: 7, Target: "main", Branch: "update"})
		app.pushPull("refs/pull/8/head", "README", "from a fork")
		s.pushPull("refs/pull/7/head", "web.yaml", web("web:3"))
		s.forge.Open(forge.Pull{Number: 7, Target: "main", Branch: "web"})
		s.awaitPolls()
		for want, got := range map[string]string{
			"[`compose.yaml:1`]":      app.forge.Recorded().Comments[7],
			"web:2":                   app.forge.Recorded().Comments[7],
			commit + "/compose.yaml":  app.forge.Recorded().Comments[7],
			"mainstay/home/shop/plan": app.statusOf(commit).Context,
			"it comes from a fork":    app.forge.Recorded().Comments[8],
			"web:3":                   s.forge.Recorded().Comments[7],
		} {
			if !strings.Contains(got, want) {
				t.Errorf("want %q in:\n%s", want, got)
			}
		}
	})
}
