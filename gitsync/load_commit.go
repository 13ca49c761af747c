package gitsync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// commitLoader turns a commit into the objects that it declares. It does not know why that commit was chosen. Only one
// goroutine may use it.
type commitLoader struct {
	*syncEnv
	repository    repository
	loader        *load.Loader
	branchWatcher *branchWatcher
}

// loadedCommit is a commit with the objects that it declares, or the problems for which it is rejected.
type loadedCommit struct {
	commit
	verification
	intent      plan.Intent
	deletes     []string // the claims whose data the message asks to delete, as namespace/name
	desired     []plan.Desired
	problems    []object.Problem
	notes       []object.Problem
	upgrade     upgrade.Record
	fetchedAt   time.Time
	lastChanges map[string]lastChange  // the last change of each file, as far as the history was read
	sourceFiles map[state.Key][]string // by the key of a Source; see sourceFiles
	// unrelated is the full hash of the active commit if that commit shares no history with this one. See
	// compareWithActive.
	unrelated          string
	skipped            []string                  // full hashes of the earlier commits of the same push
	requestedDeletions object.RequestedDeletions // what the commit message deletes; set on activation
	baseline           object.Baseline           // set on activation
	clusterKey         string                    // the fingerprint of the commit's cluster key, or ""
	isEmpty            bool                      // it changes no file
	isProposal         bool                      // it is only checked, so nothing may be decrypted

	// These say what the revision has of other repositories.
	spec    object.RevisionSpec  // only Base and Pins count
	before  *object.RevisionSpec // of the revision that was active at the load; nil if nothing was loaded
	taken   []object.Pin         // see takeHeads
	omitted []string             // the followed projects that stay as they run; see brokenProjects
	// baseBranch is the branch of the cluster's repository. It is "" if the commit is of another repository.
	baseBranch string
	// takenHeads has the heads that takeHeads has fetched, by project. Each counts as its project's last change.
	takenHeads map[string]lastChange

	fetcher   remote.Fetcher
	inputs    []object.RemoteInput
	downloads map[string][]byte // the inputs that the store lacks, by digest
}

// loadManifests verifies a commit, loads its manifests, and finds out who last changed the files of new and changed
// objects.
func (l *commitLoader) loadManifests(ctx context.Context, c *loadedCommit) error {
	if err := l.verifyCommit(ctx, c); err != nil || len(c.problems) > 0 {
		return err
	}
	l.readIntent(ctx, c)
	l.addConfirmation(c)
	err := l.loadTree(ctx, c)
	for err == nil && mayLackProjects(l.store.View()) && c.dropInvalidProjects(c.problems) {
		err = l.loadTree(ctx, c)
	}
	return err
}

// loadTree loads the manifests of a verified commit, with the commits of the other repositories.
func (l *commitLoader) loadTree(ctx context.Context, c *loadedCommit) error {
	start, parsed := time.Now(), l.loader.Stats().Parsed
	defer func() {
		l.metrics.load.Observe(time.Since(start).Seconds())
		l.metrics.decoded.Add(float64(l.loader.Stats().Parsed - parsed))
	}()
	trees := l.OpenTrees(l.store.View())
	defer trees.Close()
	tree, err := trees.ofCommit(ctx, c)
	if errors.Is(err, load.ErrNoPath) {
		// The commit is readable but does not contain the directory. This must reject the commit, not delete
		// everything.
		const message = "is not a directory in this commit, so nothing was applied: check --path"
		c.problems = []object.Problem{{Path: l.Path, Message: message, Code: object.CodeNoObjects}}
		return nil
	}
	if err != nil || len(c.problems) > 0 {
		return err
	}
	c.unrelated, c.skipped = l.compareWithActive(ctx, c.commit)
	view := l.store.View()
	c.isEmpty = changesNoFile(view, c.commit)
	next := Next{Tree: remote.WithFetcher(tree, c.fetcher), Branch: c.baseBranch, Decrypt: !c.isProposal}
	if isNewCommit(view, *c) {
		next.Accepted = upgrade.Accepted(c.message)
	}
	set, desired, problems, err := LoadNext(ctx, l.loader, next, view)
	if c.omitted = l.brokenProjects(ctx, trees, c, problems); len(c.omitted) > 0 {
		next.Omitted = c.omitted
		set, desired, problems, err = LoadNext(ctx, l.loader, next, view)
	}
	c.notes = append(c.ignored, set.Notes...)
	if err != nil || len(problems) > 0 {
		c.problems = problems
		return err
	}
	if err := c.keepInputs(ctx, l.store.View(), set.Inputs); err != nil {
		return err
	}
	l.branchWatcher.rememberBranches(set.Inputs)
	c.desired = desired
	c.upgrade = upgrade.Record{Level: object.Level, Version: l.Version, Deferrals: set.Deferrals}
	if l.Rewrite != nil {
		c.desired, err = l.Rewrite(c.desired)
		if err != nil {
			return err
		}
	}
	l.findBuildFiles(ctx, trees, c, next.Tree)
	c.sourceFiles = sourceFiles(set, c.desired, view)
	c.lastChanges = l.findLastChanges(ctx, c)
	return l.checkClusterKey(ctx, tree, c)
}

// withCommit calls fn with the commit of a head. If that fails, it opens or fetches the repository again and calls fn
// once more: the repository may have been repacked meanwhile, or its cache may be corrupt.
func (l *commitLoader) withCommit(ctx context.Context, tip head, fn func(commit) error) error {
	err := errors.New("not read")
	modes := []cacheMode{useCache, rebuildCache}
	if l.isQueued(l.store.View(), tip) { // the branch may have moved on
		modes = []cacheMode{cacheOnly, rebuildWithHistory}
	}
	for _, mode := range modes {
		objects, openErr := l.repository.objects(ctx, tip, mode)
		if openErr != nil && mode == cacheOnly {
			continue
		}
		if openErr != nil {
			return openErr
		}
		c, readErr := readCommit(objects, tip)
		c.submodule = l.submodule
		if err = readErr; err == nil {
			err = fn(c)
		}
		if err == nil || ctx.Err() != nil || isUnverifiable(err) || isHostError(err) || errors.Is(err, errSuperseded) {
			return err
		}
	}
	return fmt.Errorf("read commit %s: %w", shortHash(tip.hash), err)
}
