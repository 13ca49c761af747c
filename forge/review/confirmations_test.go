package review_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/verify/verifytest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	confirmLine                = "Delete-Objects: 12 (cluster home@main)"
	trustedKey  verifytest.Key = "ada@example.com"
)

// liveFixture also runs the sync loop, which watches files and so needs real time. Its work tree is detached, so that
// main moves only in land.
type liveFixture struct {
	*fixture
	ctx context.Context
}

func newLiveFixture(t *testing.T, signers string) liveFixture {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	s := liveFixture{newFixture(t, holdingFiles()), ctx}
	s.git("switch", "-q", "--detach")
	s.git("update-ref", "refs/heads/main", trustedKey.SignCommit(t, s.dir, s.commit()))
	config := gitsync.Config{Repo: s.dir, Branch: "main", Poll: 50 * time.Millisecond, Signers: signers}
	var follower sync.WaitGroup
	metrics := gitsync.NewMetrics(prometheus.NewRegistry())
	follower.Go(func() { _ = gitsync.Follow(ctx, config, s.store, metrics, slog.New(slog.DiscardHandler)) })
	t.Cleanup(follower.Wait)
	t.Cleanup(cancel)
	s.land(s.git("rev-parse", "main"))
	t.Cleanup(s.startLeaderWith(config))
	return s
}

// land moves main to a commit, and returns its Revision once the cluster has processed it.
func (s liveFixture) land(commit string) *object.Revision {
	s.t.Helper()
	s.git("update-ref", "refs/heads/main", commit)
	s.await(func(r state.Reader) bool { return tables.Cluster(r).Status.Head == commit })
	return revisionOf(s.store.View(), commit)
}

func (s liveFixture) await(done func(state.Reader) bool) {
	s.t.Helper()
	if err := s.store.Await(s.ctx, done); err != nil {
		s.t.Fatal(err)
	}
}

func revisionOf(r state.Reader, commit string) *object.Revision {
	revision, _ := state.Get[*object.Revision](r, state.Key{Name: gitsync.RevisionName(commit)})
	return revision
}

// change returns a new commit that writes a file. With the file "", it is empty.
func (s liveFixture) change(parent, file, text, message string) string {
	s.git("switch", "-q", "--detach", parent)
	if file != "" {
		s.write(file, text)
	}
	s.git("commit", "-qa", "--allow-empty", "-m", message)
	return s.git("rev-parse", "HEAD")
}

// propose opens pull request 7, and returns its comment once it has a check. branch is "" for a fork.
func (s liveFixture) propose(branch, commit string) string {
	s.t.Helper()
	s.git("update-ref", "refs/pull/7/head", commit)
	s.forge.Open(forge.Pull{Number: 7, Branch: branch, Target: "main"})
	hasCheck := func(forgetest.Recorded) bool { return s.statusOf(commit).State != "" }
	if err := s.forge.Await(s.ctx, hasCheck); err != nil {
		s.t.Fatal(err)
	}
	return s.comment(7)
}

// merged returns what a forge makes of pull request 7: a commit whose message has no trailer.
func (s liveFixture) merged(method, message string) string {
	s.git("switch", "-q", "--detach", "main")
	switch method {
	case "merge":
		s.git("merge", "-q", "--no-ff", "-m", message, "refs/pull/7/head")
	case "squash":
		s.git("merge", "-q", "--squash", "refs/pull/7/head")
		s.git("commit", "-q", "--allow-empty", "-m", message)
	case "rebase": // like GitHub, it drops empty commits
		s.git("switch", "-q", "--detach", "refs/pull/7/head")
		s.git("rebase", "-q", "--no-keep-empty", "main")
	}
	return s.git("rev-parse", "HEAD")
}

// confirmedRemoval returns a branch that empties maps.yaml, and confirms that in an empty commit.
func (s liveFixture) confirmedRemoval(trailers string) string {
	return s.change(s.change("main", "maps.yaml", "", "Remove the maps"), "", "", "Confirm\n\n"+trailers)
}

func (s liveFixture) expectPhase(commit string, want string) {
	s.t.Helper()
	if got := s.land(commit).Status; got.Phase != want {
		s.t.Errorf("the commit is %s, want %s: %s%v", got.Phase, want, got.Message, got.Problems)
	}
}

func TestFollowingTheCommentDeploysAHeldChange(t *testing.T) {
	for _, method := range []string{"merge", "squash", "rebase"} {
		t.Run(method, func(t *testing.T) {
			s := newLiveFixture(t, "")
			removal := s.change("main", "maps.yaml", "", "Remove the maps")
			s.land(s.change("main", "web.yaml", web("web:2"), "The branch moves on"))
			comment := s.propose("topic", removal)
			const advice = "last commit's message with a blank line and `" + confirmLine
			if s.canMerge(removal) || !strings.Contains(comment, advice) {
				t.Fatalf("without the line, the check is %+v, and the comment:\n%s", s.statusOf(removal), comment)
			}
			confirmed := s.change(removal, "", "", "Confirm\n\n"+confirmLine)
			comment = s.propose("topic", confirmed)
			if !s.canMerge(confirmed) || !strings.Contains(comment, "Confirmed") {
				t.Fatalf("with the line, the comment is:\n%s", comment)
			}
			s.expectPhase(s.merged(method, "Remove the maps"), object.RevisionActive)
		})
	}
}

func TestConfirmationCoversOnlyTheReviewedMerge(t *testing.T) {
	for name, next := range map[string]func(s liveFixture) string{
		"another deletion": func(s liveFixture) string { return s.change("main", "more.yaml", "", "Oops (#7)") },
		"closed": func(s liveFixture) string {
			s.forge.Close(7)
			main := s.git("rev-parse", "main")
			s.await(func(r state.Reader) bool { return len(trailer.Confirmations(revisionOf(r, main))) == 0 })
			return s.merged("squash", "Oops")
		},
		"the line is withdrawn": func(s liveFixture) string {
			s.propose("topic", s.git("rev-parse", "refs/pull/7/head^"))
			return s.merged("merge", "Merge #7")
		},
		"repeated after a revert": func(s liveFixture) string {
			s.expectPhase(s.merged("squash", "Remove the maps (#7)"), object.RevisionActive)
			s.forge.Close(7)
			s.land(s.change("main", "maps.yaml", configMaps("a", 12), "Revert"))
			s.land(s.change("main", "", "", "Go on")) // a revert of the active commit needs no confirmation
			return s.change("main", "maps.yaml", "", "Remove the maps (#7)")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLiveFixture(t, "")
			s.propose("topic", s.confirmedRemoval(confirmLine))
			s.expectPhase(next(s), object.RevisionHeld)
		})
	}
}

func TestConfirmationFromAForkNeedsItsNumber(t *testing.T) {
	for message, want := range map[string]string{
		"Remove the maps (#7)":  object.RevisionActive,
		"Remove the maps (#71)": object.RevisionHeld,
	} {
		t.Run(message, func(t *testing.T) {
			s := newLiveFixture(t, "")
			s.propose("", s.confirmedRemoval(confirmLine))
			s.expectPhase(s.merged("squash", message), want)
		})
	}
}

func TestOnlyALaterCommitConfirmsAHeldBranch(t *testing.T) {
	s := newLiveFixture(t, "")
	old := s.change("main", "web.yaml", web("web:2"), "Update\n\nDelete-Objects: 100")
	s.expectPhase(s.change("main", "maps.yaml", "", "Oops"), object.RevisionHeld)
	if comment := s.propose("topic", old); s.canMerge(old) {
		t.Errorf("an older commit confirms the branch:\n%s", comment)
	}
	s.expectPhase(s.merged("merge", "Merge #7"), object.RevisionHeld)
	later := s.change("main", "", "", "Confirm\n\n"+confirmLine)
	if comment := s.propose("topic", later); !s.canMerge(later) {
		t.Errorf("a later commit does not confirm the branch:\n%s", comment)
	}
	s.expectPhase(s.merged("merge", "Merge #7"), object.RevisionActive)
}

func TestEmptyPullRequestConfirmsNothingUntilItIsMerged(t *testing.T) {
	s := newLiveFixture(t, "")
	s.land(s.change("main", "maps.yaml", "", "Oops"))
	s.propose("topic", s.change("main", "", "", "Confirm\n\n"+confirmLine))
	s.expectPhase(s.change("main", "", "", "Retry"), object.RevisionHeld)
}

func TestP13ConfirmationCarriesNoVolumeTrailer(t *testing.T) {
	s := newLiveFixture(t, "")
	s.propose("topic", s.confirmedRemoval(confirmLine+"\nDelete-Volume: default/data"))
	got := trailer.Confirmations(revisionOf(s.store.View(), s.git("rev-parse", "main")))
	if len(got) != 1 || strings.Join(got[0].Trailers, "\n") != confirmLine {
		t.Errorf("confirmations: %+v", got)
	}
}

func TestConfirmationNeedsATrustedSignature(t *testing.T) {
	t.Run("signed", func(t *testing.T) {
		s := newLiveFixture(t, verifytest.SignersFile(t, trustedKey))
		s.propose("topic", trustedKey.SignCommit(t, s.dir, s.confirmedRemoval(confirmLine)))
		s.expectPhase(s.merged("merge", "Merge #7"), object.RevisionActive)
	})
	t.Run("only the merge is signed", func(t *testing.T) {
		s := newLiveFixture(t, verifytest.SignersFile(t, trustedKey))
		if comment := s.propose("topic", s.confirmedRemoval(confirmLine)); strings.Contains(comment, "Confirmed") {
			t.Errorf("the comment:\n%s", comment)
		}
		s.expectPhase(trustedKey.SignCommit(t, s.dir, s.merged("merge", "Merge #7")), object.RevisionHeld)
	})
	t.Run("it was reviewed before the servers had signers", func(t *testing.T) {
		s := newLiveFixture(t, verifytest.SignersFile(t, trustedKey))
		removal := trustedKey.SignCommit(t, s.dir, s.change("main", "maps.yaml", "", "Remove the maps"))
		main := state.Key{Name: gitsync.RevisionName(s.git("rev-parse", "main"))}
		unsigned := trailer.Confirmation{Pull: 7, Trailers: []string{confirmLine}, Active: main.Name}
		unsigned.Tree = s.git("rev-parse", removal+"^{tree}")
		s.propose("topic", removal)
		statetest.Update(t, s.store, func(tx *state.Txn) {
			state.Edit(tx, main, func(r *object.Revision) {
				trailer.SetConfirmations(r, []trailer.Confirmation{unsigned})
			})
		})
		s.expectPhase(removal, object.RevisionHeld)
	})
	t.Run("the line is in an unsigned merge of signed commits", func(t *testing.T) {
		s := newLiveFixture(t, verifytest.SignersFile(t, trustedKey))
		removal := trustedKey.SignCommit(t, s.dir, s.change("main", "maps.yaml", "", "Remove the maps"))
		s.propose("topic", s.git("commit-tree", "-p", "main", "-p", removal, "-m", confirmLine, removal+"^{tree}"))
		s.expectPhase(s.merged("merge", "Merge #7"), object.RevisionHeld)
	})
}
