package gitsync

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A push is rejected if it would be held. Its commit must not be held later only because the push collected garbage.
func TestOwnRepositoryComparesHistoriesOnlyBeforeTheBranchMoves(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("sh", "-c", "git init -q && git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a"+
		" && git rev-parse HEAD && echo HEAD | git pack-objects --revs --stdout -q")
	cmd.Dir = t.TempDir()
	out, err := cmd.Output()
	check(err)
	hash, pack, _ := bytes.Cut(out, []byte("\n"))
	own := &ownRepository{origin.New(statetest.Run(t, state.New(statetest.Schema(), time.Now)))}
	repo, err := own.origin.Open()
	check(err)
	repo, err = repo.WithPack(pack)
	check(err)
	pushed, err := readCommit(repo, head{"main", plumbing.NewHash(string(hash))})
	check(err)
	missing := plumbing.NewHash(strings.Repeat("a", 40))
	if got, err := own.compareHistory(t.Context(), pushed, missing); err != nil || got.related {
		t.Errorf("before the branch moves: %+v, %v", got, err)
	}
	moves := []origin.RefUpdate{{Name: plumbing.Main, New: pushed.hash}}
	update, err := repo.Prepare(origin.Push{Head: plumbing.Main, RefUpdates: moves})
	check(err)
	_, err = own.origin.Store.Update(t.Context(), update.Write)
	check(err)
	if got, err := own.compareHistory(t.Context(), pushed, missing); err != nil || !got.related {
		t.Errorf("after the branch has moved: %+v, %v", got, err)
	}

	// A rollback makes the collected commit active again. The repair continues the branch.
	next := exec.Command("sh", "-c", "git -c user.name=a -c user.email=a@b commit -q --allow-empty -m b"+
		" && git rev-parse HEAD && echo HEAD | git pack-objects --revs --stdout -q")
	next.Dir = cmd.Dir
	out, err = next.Output()
	check(err)
	hash, pack, _ = bytes.Cut(out, []byte("\n"))
	repo, err = repo.WithPack(pack)
	check(err)
	repair, err := readCommit(repo, head{"main", plumbing.NewHash(string(hash))})
	check(err)
	if got, err := own.compareHistory(t.Context(), repair, missing); err != nil || !got.related {
		t.Errorf("a commit on top of the branch: %+v, %v", got, err)
	}
}

func TestOwnRepositoryWarningClearsOnSwitch(t *testing.T) {
	for repo, want := range map[string]int{OwnRepository: 1, "https://git.example.com/ops/deploy": 0} {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
		full := metav1.Condition{Type: object.RepositoryNearlyFull, Status: metav1.ConditionTrue}
		cluster.Status.Conditions = []metav1.Condition{full}
		store := statetest.New(t, cluster)
		statetest.Update(t, store, func(tx *state.Txn) {
			(&syncEnv{repo: repo}).recordHead(tx, tables.Cluster(tx), head{}, "")
		})
		if got := tables.Cluster(store.View()).Status.Conditions; len(got) != want {
			t.Errorf("following %s, the conditions are %v", repo, got)
		}
	}
}
