package gitsync_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/verify/verifytest"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	adaKey verifytest.Key = "ada@example.com"
	bobKey verifytest.Key = "bob@example.com"
	noKey  verifytest.Key = "" // leaves a commit unsigned
)

// commitAside commits everything with the given parents, but moves no branch.
func (r repo) commitAside(key verifytest.Key, message string, parents ...string) string {
	r.t.Helper()
	r.git("add", "-A")
	args := []string{"commit-tree", "-m", message, r.git("write-tree")}
	for _, parent := range parents {
		args = append(args, "-p", parent)
	}
	if key == noKey {
		return r.git(args...)
	}
	return key.SignCommit(r.t, r.dir, r.git(args...))
}

// putAside is like commitAside, and sets the value of the ConfigMap a first.
func (r repo) putAside(key verifytest.Key, value string, parents ...string) string {
	r.t.Helper()
	r.write("a.yaml", configMap("a", value))
	return r.commitAside(key, "a is "+value, parents...)
}

// moveTo points the branch main to a commit, and returns that commit.
func (r repo) moveTo(commit string) string {
	r.t.Helper()
	r.git("update-ref", "refs/heads/main", commit)
	return commit
}

// trustingAda returns a configuration for a local repository, with a loader of its own.
func trustingAda(t *testing.T, r repo) gitsync.Config {
	return gitsync.Config{
		Repo:    r.dir,
		Poll:    250 * time.Millisecond,
		Signers: verifytest.SignersFile(t, adaKey),
		Loader:  &load.Loader{},
	}
}

// awaitUntrusted waits until a head is rejected as untrusted with this text, and returns the whole message.
func (c *cluster) awaitUntrusted(commit, text string) string {
	c.t.Helper()
	problems := c.awaitNotApplied(commit).Status.Problems
	if len(problems) != 1 || problems[0].Code != object.CodeUntrustedCommit ||
		!strings.Contains(problems[0].String(), text) || !strings.HasPrefix(problems[0].String(), "the ") {
		c.t.Fatalf("problems = %+v, want one with %q", problems, text)
	}
	return problems[0].Message
}

// awaitReplay waits until a head is rejected as a replay, and returns the trailer that the message names.
func (c *cluster) awaitReplay(commit, lastVerified string) string {
	c.t.Helper()
	message := c.awaitUntrusted(commit, "does not descend from the last verified commit "+lastVerified[:12])
	return strings.Split(message, `"`)[1]
}

func TestUntrustedHeadIsRejectedBeforeItIsParsed(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	first := r.moveTo(r.putAside(adaKey, "1"))
	config := trustingAda(t, r)
	c := follow(t, storeHoldingDeletions(t), config)
	want := object.Signer{Name: string(adaKey), Key: adaKey.Fingerprint()}
	if got := revision(c.awaitActive(first), first).Spec.Signer; got == nil || *got != want {
		t.Errorf("signer = %+v, want %+v", got, want)
	}
	parsed := config.Loader.Stats().Parsed

	c.awaitUntrusted(r.moveTo(r.putAside(noKey, "2", first)), "the commit is not signed: review the changes")
	byBob := r.moveTo(r.putAside(bobKey, "3", first))
	c.awaitUntrusted(byBob, bobKey.Fingerprint()+", which is not in the --signers file: add the key")
	c.expectActive("after untrusted heads", first, "1")
	if n := config.Loader.Stats().Parsed - parsed; n != 0 {
		t.Errorf("%d files of untrusted commits were parsed", n)
	}

	verifytest.WriteSigners(t, config.Signers, adaKey, bobKey)
	c.awaitActive(byBob)
}

func TestInvalidSignersFileAcceptsNothingAndStopsNothing(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	first := r.moveTo(r.putAside(adaKey, "1"))
	config := trustingAda(t, r)
	c := follow(t, storeHoldingDeletions(t), config)
	c.awaitActive(first)

	must(t, os.WriteFile(config.Signers, []byte("# keys\nnonsense\n"), 0o600))
	if config.CheckSigners() == nil {
		t.Error("a server would start with the invalid file")
	}
	second := r.moveTo(r.putAside(adaKey, "2", first))
	c.awaitError(":2: expected PRINCIPALS")
	c.expectActive("with an invalid file", first, "1")

	verifytest.WriteSigners(t, config.Signers, adaKey)
	c.awaitActive(second)
}

// The repository is remote, and its cache is shallow when the servers get --signers.
func TestP16ReplayIsRejectedAndForcePushHasAWayForward(t *testing.T) {
	t.Parallel()
	bare, r := newBareAndClone(t)
	push := func(commit string) string {
		r.push("--force", commit+":refs/heads/main")
		return commit
	}
	old := r.putAside(adaKey, "old")
	unsigned := push(r.putAside(noKey, "unsigned", old))
	config := remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
	c := follow(t, storeHoldingDeletions(t), config)
	c.awaitActive(unsigned)
	c.stop()

	config.Signers = verifytest.SignersFile(t, adaKey)
	c = follow(t, c.store, config)
	c.awaitReplay(push(old), unsigned)
	c.awaitActive(push(unsigned))

	skipped := r.putAside(adaKey, "skipped", r.putAside(noKey, "covered by the next signature", unsigned))
	latest := push(r.putAside(adaKey, "latest", skipped))
	c.awaitActive(latest)
	c.stop()

	key, _, err := agekey.Generate()
	must(t, err)
	config.CacheDir, config.CacheKey = t.TempDir(), key // another server becomes the leader, and encrypts its cache
	c = follow(t, c.store, config)
	trailer := c.awaitReplay(push(skipped), latest)
	c.expectActive("after a replay", latest, "latest")

	r.write("a.yaml", configMap("a", "rewritten"))
	forced := push(r.commitAside(adaKey, "rewrite\n\n"+trailer)) // the trailer also confirms an unrelated history
	c.awaitActive(forced)
	c.awaitReplay(push(latest), forced)
}

// A commit that is not active still counts: the commits before it may have changes that it reverts.
func TestHeadMustDescendFromRejectedAndRolledBackCommits(t *testing.T) {
	t.Parallel()
	r, c, good := convergedWithRollback(t)
	c.stop()
	c = follow(t, c.store, trustingAda(t, r))
	skipped := r.putAside(adaKey, "skipped", good)
	failed := r.moveTo(r.putAside(adaKey, "failed", skipped))
	c.awaitActive(failed)
	c.finishRollout(failed, object.RevisionFailed)
	c.awaitReplay(r.moveTo(skipped), failed)
	c.awaitHead(r.moveTo(good))

	skipped = r.putAside(adaKey, "also skipped", failed)
	r.write("a.yaml", "kind: [")
	invalid := r.moveTo(r.commitAside(adaKey, "invalid", skipped))
	c.awaitRejected(invalid)
	c.clearActiveRevision() // as after a restore
	c.awaitReplay(r.moveTo(skipped), invalid)
}

// The branch is reset to the fallback during a rollout. The rejection overwrites the fallback's Revision.
func TestP13RollbackKeepsDataAfterFallbackWasRejected(t *testing.T) {
	t.Parallel()
	r, c, good := convergedWithRollback(t)
	c.stop()
	statetest.Update(t, c.store, func(tx *state.Txn) { tx.Create(releasedData()) })
	c = follow(t, c.store, trustingAda(t, r))
	bad := r.moveTo(r.commitAside(adaKey, doGitRequest, good))
	if !dataExpires(c.awaitActive(bad)) {
		t.Fatal("the trailer has no effect")
	}
	c.awaitUntrusted(r.moveTo(good), "the commit is not signed")
	statetest.Update(t, c.store, func(tx *state.Txn) { // as if the reset had come a minute later
		rejected := revision(tx, good).DeepCopy()
		rejected.Status.EndedAt.Time = rejected.Status.EndedAt.Add(time.Minute)
		tx.SetStatus(rejected)
	})
	c.finishRollout(bad, object.RevisionFailed)
	c.expectActive("after the rollback", good, "good")
	if dataExpires(c.store.View()) {
		t.Error("the data is still deleted")
	}
}

func TestVerificationResumesAtTheActiveCommit(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	first := r.putAside(adaKey, "1")
	second := r.moveTo(r.putAside(adaKey, "2", first))
	config := trustingAda(t, r)
	c := follow(t, storeHoldingDeletions(t), config)
	c.awaitActive(second)
	c.stop()

	c = follow(t, c.store, gitsync.Config{Repo: r.dir})
	rewritten := r.moveTo(r.putAside(noKey, "3", first))
	c.awaitActive(rewritten)
	c.stop()

	follow(t, c.store, config).awaitActive(r.moveTo(r.putAside(adaKey, "4", rewritten)))
}

func TestSignersAreEnforcedButNotStoredWithOlderServers(t *testing.T) {
	t.Parallel()
	r, older := newRepo(t), tables.Cluster(storeHoldingDeletions(t).View()).DeepCopy()
	older.Status.Level = object.SecretsLevel - 1
	first := r.putAside(adaKey, "1")
	second := r.moveTo(r.putAside(adaKey, "2", first))
	c := follow(t, statetest.New(t, older), trustingAda(t, r))
	if snap := c.awaitActive(second); revision(snap, second).Spec.Signer != nil || status(snap).Verified != "" {
		t.Errorf("stored: %+v, %+v", revision(snap, second).Spec, status(snap))
	}
	c.awaitNotApplied(r.moveTo(first))
	c.expectActive("after a replay", second, "2")
}

func TestRebuildAtAForgeMerge(t *testing.T) {
	t.Parallel()
	bare, r := newBareAndClone(t)
	r.write("mainstay.yaml", "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: home}\n")
	root := r.putAside(adaKey, "1")
	ours := r.putAside(adaKey, "2", root)
	r.write("b.yaml", configMap("b", "1"))
	theirs := r.putAside(bobKey, "1", root)
	merged := r.putAside(noKey, "2", ours, theirs)
	r.push(merged + ":refs/heads/main")
	config := remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
	config.Signers = verifytest.SignersFile(t, adaKey)
	declared, err := gitsync.ReadCluster(t.Context(), config)
	if declared != nil || err == nil || !strings.Contains(err.Error(), bobKey.Fingerprint()) {
		t.Errorf("without Bob's key, ReadCluster = %v, %v", declared, err)
	}

	verifytest.WriteSigners(t, config.Signers, adaKey, bobKey)
	if declared, err := gitsync.ReadCluster(t.Context(), config); err != nil || declared.Name != "home" {
		t.Fatalf("ReadCluster = %v, %v", declared, err)
	}
	snap := follow(t, storeHoldingDeletions(t), config).awaitActive(merged)
	want := object.Signer{Name: string(bobKey), Key: bobKey.Fingerprint(), Merge: true}
	if got := revision(snap, merged).Spec.Signer; got == nil || *got != want {
		t.Errorf("signer = %+v, want %+v", got, want)
	}
}

func TestP13TrailersCountOnlyUnderATrustedSignature(t *testing.T) {
	t.Parallel()
	const trailers = "clean up\n\nDelete-Volume: default/data\nDelete-Objects: 20"
	r := newRepo(t)
	r.writeMany(20)
	first := r.moveTo(r.commitAside(adaKey, "everything"))
	store := statetest.Run(t, state.New(statetest.Schema(), time.Now),
		tables.Cluster(storeHoldingDeletions(t).View()).DeepCopy(), releasedData())
	c := follow(t, store, trustingAda(t, r))
	c.awaitActive(first)

	merged := r.moveTo(r.commitAside(noKey, trailers, first, r.commitAside(adaKey, "nothing", first)))
	notes := revision(c.awaitActive(merged), merged).Notes()
	if len(notes) != 1 || !strings.Contains(notes[0].Message, "trailers in the merge's message were ignored") {
		t.Errorf("notes = %v", notes)
	}
	r.remove("apps")
	branch := r.moveTo(r.commitAside(adaKey, "on top", r.commitAside(noKey, trailers, merged)))
	c.awaitNotApplied(branch)
	merged = r.moveTo(r.commitAside(noKey, trailers, merged, branch))
	if got := c.awaitNotApplied(merged).Status.Phase; got != object.RevisionHeld || dataExpires(store.View()) {
		t.Errorf("phase = %s, data deleted = %t", got, dataExpires(store.View()))
	}

	if !dataExpires(c.awaitActive(r.moveTo(r.commitAside(adaKey, trailers, merged)))) {
		t.Error("the trailer of a signed commit has no effect")
	}
}

func TestCommitCannotTakeOverAnotherRevision(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	forged := r.moveTo(r.putAside(noKey, "forged"))
	store := storeHoldingDeletions(t)
	statetest.Update(t, store, func(tx *state.Txn) {
		rev := &object.Revision{Spec: object.RevisionSpec{Commit: forged[:12] + strings.Repeat("0", 28), Sequence: 1}}
		rev.Name, rev.Status.Phase = forged[:12], object.RevisionConverged
		tx.Create(rev)
	})
	follow(t, store, trustingAda(t, r)).awaitError("an earlier revision has the same short hash")
}

// The follower has no --signers: the leader's decision counts.
func TestWarmCacheSkipsUntrustedHead(t *testing.T) {
	t.Parallel()
	r := newRepo(t)
	r.write("b.yaml", configMap("b", "1"))
	unsigned := r.moveTo(r.putAside(noKey, "unsigned"))
	c := follow(t, storeHoldingDeletions(t), trustingAda(t, r))
	c.awaitRejected(unsigned)

	loader := &load.Loader{}
	warm := func() int {
		must(t, gitsync.WarmOnce(t.Context(), gitsync.Config{Repo: r.dir, Loader: loader}, c.store))
		return int(loader.Stats().Parsed)
	}
	if n := warm(); n != 0 {
		t.Errorf("%d files of an untrusted commit were parsed", n)
	}
	c.awaitActive(r.moveTo(r.commitAside(adaKey, "reviewed", unsigned)))
	if n := warm(); n != 2 {
		t.Errorf("%d files of a trusted commit were parsed, want 2", n)
	}
}
