package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestWaitReportsResult(t *testing.T) {
	reverted := clitest.Converged(testNow)
	reverted.Spec.Subject = `Revert "Run four web servers"`
	failed := clitest.Revision(commit1, 1, object.RevisionFailed)
	failed.Status.Message = "pod default/web-1: ImagePullBackOff"
	for name, tc := range map[string]struct {
		objects []object.Object
		commit  string
		code    int
		want    string // in the output
	}{
		"converged": {
			objects: []object.Object{clitest.ClusterAt(commit1, commit1[:12]), clitest.Converged(testNow)},
			commit:  "1111111",
			want:    `1111111 "Run four web servers" converged`,
		},
		"a subject with quotation marks": {
			objects: []object.Object{clitest.ClusterAt(commit1, commit1[:12]), reverted},
			commit:  "1111111",
			want:    `1111111 "Revert "Run four web servers"" converged`,
		},
		"rejected": {
			objects: []object.Object{clitest.ClusterAt(commit2, ""), clitest.Rejected(testNow)},
			commit:  commit2,
			code:    1,
			want:    "was rejected:\napps/web.yaml:12:5: spec.replica: unknown field",
		},
		"held": {
			objects: []object.Object{clitest.ClusterAt(commit2, ""), clitest.Held(testNow)},
			commit:  commit2,
			code:    1,
			want:    "\n\nDelete-Objects: 34\n",
		},
		"failed": {
			objects: []object.Object{clitest.ClusterAt(commit1, ""), failed},
			commit:  "1111",
			code:    1,
			want:    "failed: pod default/web-1: ImagePullBackOff",
		},
		"superseded": {
			objects: []object.Object{
				clitest.ClusterAt(commit2, commit2[:12]),
				clitest.Revision(commit1, 1, object.RevisionSuperseded),
				clitest.Revision(commit2, 2, object.RevisionActive),
			},
			commit: "1111",
			code:   1,
			want:   `was superseded by 2222222 "Change 22"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, tc.objects...)
			got := c.run(t, "wait", "--commit", tc.commit)
			if got.code != tc.code || !strings.Contains(got.out, tc.want) {
				t.Errorf("want code %d and %q, got %+v", tc.code, tc.want, got)
			}
		})
	}
}

func TestWaitTimeoutAndAmbiguousHash(t *testing.T) {
	startCluster(t).check(t, map[string]outcome{
		"wait --commit 1111 --timeout 1ms": {2, "", "1111 has not converged within 1ms: "},
	})
	startCluster(t,
		clitest.ClusterAt(commit1, ""),
		clitest.Converged(testNow),
		clitest.Revision("1111111b"+commit2[8:], 2, object.RevisionActive),
	).check(t, map[string]outcome{
		"wait --commit 1111": {2, "", "1111 is ambiguous; it matches these commits"},
	})
}

// notSynced is the progress line that `wait` prints first if the server is slow.
const notSynced = "the server has not responded yet"

const pushQuestion = ". Has it been pushed?"

func TestWaitShowsPendingReason(t *testing.T) {
	for name, tc := range map[string]struct {
		objects []object.Object
		commit  string
		want    string
	}{
		"active": {
			objects: []object.Object{
				clitest.ClusterAt(commit1, commit1[:12]),
				clitest.Revision(commit1, 1, object.RevisionActive),
			},
			commit: "1111",
			want:   "it is active, and its workloads are starting",
		},
		"never seen": {
			objects: []object.Object{clitest.ClusterAt(commit1, commit1[:12])},
			commit:  "abcdef0",
			want:    "the cluster has not seen it; branch main is at 1111111",
		},
		"being read": {
			objects: []object.Object{clitest.ClusterAt(commit1, "")},
			commit:  "1111",
			want:    "the cluster is reading the commit",
		},
		"no node": {
			objects: []object.Object{clitest.ClusterAt("", "")},
			commit:  "abcdef0",
			want: "the cluster has not seen any commit yet, possibly because no node has joined: " +
				"see `mainstay status`",
		},
		"nothing": {
			commit: "abcdef0",
			want:   "the cluster has not seen any commit yet",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, tc.objects...)
			ctx, cancel := context.WithCancel(t.Context())
			out := &lineRecorder{wanted: 1, done: cancel, ignore: notSynced}
			args := []string{"wait", "--commit", tc.commit, "--kubeconfig", c.kubeconfig}
			code := command.Execute(ctx, testRoot(out, out), args)
			want := "Waiting for " + tc.commit + ": " + tc.want
			if got := out.text(); code != command.ExitInterrupt || strings.TrimSuffix(got[0], pushQuestion) != want {
				t.Errorf("code %d, lines %q, want %q", code, got, want)
			}
		})
	}
}

func TestWaitSaysWhyANewClusterCannotStart(t *testing.T) {
	const problem = "the repository has no branch prod"
	c := startWith(t, func(cfg *apiserver.Config) {
		cfg.Members = func(context.Context) (any, error) {
			return []quorum.Member{{Name: "s1", Repository: &object.ClusterStatus{Error: problem}}}, nil
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	out := &lineRecorder{wanted: 1, done: cancel, ignore: notSynced}
	command.Execute(ctx, testRoot(out, out), []string{"wait", "--commit", "abcdef0", "--kubeconfig", c.kubeconfig})
	if got := out.text(); !strings.HasSuffix(got[0], problem) {
		t.Errorf("wait prints %q", got)
	}
}

func TestWaitSeesACommitThatComesLater(t *testing.T) {
	c := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), clitest.Converged(testNow))
	out := &lineRecorder{ignore: notSynced}
	out.each = func(n int) {
		switch n {
		case 1: // waiting for a commit not seen yet
			statetest.Put(t, c.store, clitest.Revision(commit2, 2, object.RevisionActive))
		case 2: // it is active
			statetest.Update(t, c.store, func(tx *state.Txn) {
				r, _ := state.Get[*object.Revision](tx, state.Key{Name: commit2[:12]})
				done := r.DeepCopy()
				done.Status.Phase = object.RevisionConverged
				tx.SetStatus(done)
			})
		}
	}
	args := []string{"wait", "--commit", commit2, "--timeout", "2m", "--kubeconfig", c.kubeconfig}
	code := command.Execute(t.Context(), testRoot(out, out), args)
	got := out.text()
	if code != 0 || len(got) != 3 || !strings.Contains(got[2], `2222222 "Change 22" converged`) {
		t.Errorf("code %d, lines:\n%s", code, strings.Join(got, "\n"))
	}
}

// If several commits are pushed in quick succession, the cluster applies only the last one. Waiting for an earlier
// commit must exit immediately, and name the last commit.
func TestWaitForSkippedCommit(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "1")})
	first := headOf(t, repo)
	commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "2")})
	second := headOf(t, repo)
	c := startCluster(t, clitest.ClusterAt(second, second[:12]), clitest.Revision(second, 1, object.RevisionConverged))
	for _, hash := range []string{first, first[:8], "HEAD~1"} {
		got := c.run(t, "wait", "--timeout", "2m", "--commit", hash)
		want := display.ShortCommit(first) + " was superseded by " + display.ShortCommit(second) +
			" before it was applied: " +
			"`mainstay wait --commit " + display.ShortCommit(second) + "` waits for that commit"
		if got.code != 1 || !strings.Contains(got.out, want) {
			t.Errorf("--commit %s: code %d, stderr %q, stdout %q, want %q", hash, got.code, got.err, got.out, want)
		}
	}
}

func TestWaitContinuesWhileCommitMayArrive(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "1")})
	first := headOf(t, repo)
	commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "2")})
	second := headOf(t, repo)
	for name, tc := range map[string]struct {
		head string // the branch's head, as the cluster knows it
		seen string // the commit that has a revision
		wait string // the commit to wait for
		tip  string // the local branch, or its remote-tracking branch
	}{
		"the branch was reset to it":                {head: second, seen: second, wait: first, tip: first},
		"the remote's branch was reset to it":       {head: second, seen: second, wait: first, tip: "origin/" + first},
		"the head is still being read":              {head: second, seen: commit1, wait: first, tip: second},
		"it comes after the head":                   {head: first, seen: first, wait: second, tip: second},
		"the head is not in the local repository":   {head: commit2, seen: commit2, wait: first, tip: second},
		"the commit is not in the local repository": {head: second, seen: second, wait: commit2, tip: second},
	} {
		t.Run(name, func(t *testing.T) {
			tip, remote := strings.CutPrefix(tc.tip, "origin/")
			setBranch(t, repo, plumbing.NewBranchReferenceName("main"), tip)
			if remote {
				setBranch(t, repo, plumbing.NewBranchReferenceName("main"), second)
				setBranch(t, repo, plumbing.NewRemoteReferenceName("origin", "main"), tip)
			}
			c := startCluster(t, clitest.ClusterAt(tc.head, tc.seen[:12]),
				clitest.Revision(tc.seen, 1, object.RevisionConverged))
			got := c.run(t, "wait", "--timeout", "300ms", "--commit", tc.wait)
			if got.code != 2 || !strings.Contains(got.err, "has not converged within") {
				t.Errorf("code %d, stdout %q, stderr %q", got.code, got.out, got.err)
			}
		})
	}
}

// Somebody else pushes a commit that the local repository does not have.
func TestWaitExitsIfBranchDiverges(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "1")})
	first := headOf(t, repo)
	commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "2")})
	second := headOf(t, repo)
	c := startCluster(t, clitest.ClusterAt(first, first[:12]), clitest.Revision(first, 1, object.RevisionConverged))
	out := &lineRecorder{ignore: notSynced}
	out.each = func(n int) {
		if n == 1 { // it waits
			statetest.Put(t, c.store, clitest.Revision(commit2, 2, object.RevisionActive))
			statetest.Update(t, c.store, func(tx *state.Txn) {
				cluster := tables.Cluster(tx).DeepCopy()
				cluster.Status.Head = commit2
				tx.SetStatus(cluster)
			})
		}
	}
	args := []string{"wait", "--commit", second, "--timeout", "2m", "--kubeconfig", c.kubeconfig}
	code := command.Execute(t.Context(), testRoot(out, out), args)
	got := strings.Join(out.text(), "\n")
	want := display.ShortCommit(second) + " was not applied, and branch main moved to " + display.ShortCommit(commit2) +
		", which is not in the commit's history"
	if code != 1 || !strings.Contains(got, want) {
		t.Errorf("code %d, want %q; lines:\n%s", code, want, got)
	}
}

func TestHasDivergedOnlyIfCertain(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "1")})
	first := headOf(t, repo)
	commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "2")})
	second := headOf(t, repo)
	for name, tc := range map[string]struct {
		commit, head string
		want         bool
	}{
		"the head is unknown":                 {second, commit2, true},
		"the head comes after the commit":     {first, second, true},
		"the head is in the commit's history": {second, first, false},
		"the commit is the head":              {second, second, false},
		"the commit is unknown":               {commit1, second, false},
	} {
		if got := worktree.HasDiverged(tc.commit, tc.head); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
	if err := repo.Storer.SetShallow([]plumbing.Hash{plumbing.NewHash(second)}); err != nil {
		t.Fatal(err)
	}
	if worktree.HasDiverged(second, commit2) {
		t.Error("a shallow clone cannot tell whether the head is missing")
	}
}

func headOf(t *testing.T, repo *git.Repository) string {
	t.Helper()
	head, err := repo.Head()
	if err != nil {
		t.Fatal(err)
	}
	return head.Hash().String()
}

func setBranch(t *testing.T, repo *git.Repository, name plumbing.ReferenceName, hash string) {
	t.Helper()
	if err := repo.Storer.SetReference(plumbing.NewHashReference(name, plumbing.NewHash(hash))); err != nil {
		t.Fatal(err)
	}
}

func TestP15WaitOutsideCloneFollowsWaitingCommit(t *testing.T) {
	t.Chdir(t.TempDir())
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Waiting = &object.WaitingCommit{Commit: commit2, Host: "example.com", Reason: "status 503"}
	c := startCluster(t, cluster, clitest.Converged(testNow))
	out := &lineRecorder{ignore: notSynced}
	out.each = func(n int) {
		if n == 1 {
			statetest.Update(t, c.store, func(tx *state.Txn) {
				next := tables.Cluster(tx).DeepCopy()
				next.Status.Waiting.Commit = strings.Repeat("3", len(commit2))
				tx.SetStatus(next)
			})
		}
	}
	code := command.Execute(t.Context(), testRoot(out, out),
		[]string{"wait", "--timeout", "2m", "--kubeconfig", c.kubeconfig})
	wantParts(t, strings.Join(out.text(), "\n"),
		"Waiting for 2222222: it is waiting for example.com", "2222222 was superseded by 3333333")
	if code != 1 {
		t.Errorf("code %d", code)
	}
}

func TestWaitHintsAtUncommittedChanges(t *testing.T) {
	for script, want := range map[string]bool{
		"echo >>a/b/y.yaml": true,
		"put a/new.yaml":    true,
		"rm a/b/y.yaml":     true,
		"echo >>a/x.yaml; touch -t 202001010000 a/x.yaml; git add -A": true,
		"touch a/x.yaml; mkdir a/empty":                               false,
		"echo >>c/z.yaml":                                             false,
		"echo new >.gitignore; put a/new":                             false,
		"git sparse-checkout set --sparse-index c":                    false,
	} {
		clitest.NewClone(t)
		clitest.Shell(t, script)
		_, commit := worktree.LocalCommit("HEAD")
		head := commit.Hash.String()
		cluster := clitest.ClusterAt(head, head[:12])
		cluster.Status.Path = "a"
		got := startCluster(t, cluster, clitest.Revision(head, 1, object.RevisionConverged)).run(t, "wait")
		if got.code != 0 || strings.Contains(got.err, "uncommitted") != want {
			t.Errorf("%s: %+v", script, got)
		}
	}
}

func TestP15WaitOutsideCloneFailsWhileTheRepositoryIsUnreadable(t *testing.T) {
	t.Chdir(t.TempDir())
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Error = "repository not found"
	c := startCluster(t, cluster)
	if got := c.run(t, "wait", "--timeout", "1s"); got.code != 2 || !strings.Contains(got.err, "branch is unknown") {
		t.Errorf("wait: %+v", got)
	}
}

func TestP15WaitStaysForTheObservationOnlyOnRequest(t *testing.T) {
	c := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), observed())
	if got := c.run(t, "wait", "--commit", commit1); got.code != 0 || !strings.Contains(got.out, "converged") {
		t.Errorf("without the flag: %+v", got)
	}
	out := &lineRecorder{ignore: notSynced}
	out.each = func(n int) {
		if n == 1 { // it is observed
			statetest.Update(t, c.store, func(tx *state.Txn) {
				r, _ := state.Get[*object.Revision](tx, state.Key{Name: commit1[:12]})
				failed := r.DeepCopy()
				failed.Status.Phase, failed.Status.ObservedUntil = object.RevisionFailed, nil
				tx.SetStatus(failed)
			})
		}
	}
	args := []string{"wait", "--observe", "--commit", commit1, "--kubeconfig", c.kubeconfig}
	if code := command.Execute(t.Context(), testRoot(out, out), args); code != 1 {
		t.Errorf("with the flag: code %d, lines %q", code, out.text())
	}
}
