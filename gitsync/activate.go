package gitsync

import (
	"bytes"
	"context"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// Rules are the parts of Kubernetes' own code that a plan needs.
var Rules = plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate, Message: kube.Message}

// Desired converts loaded objects into the input of a plan.
func Desired(set load.Set) []plan.Desired {
	out := make([]plan.Desired, len(set.Objects))
	for i := range set.Objects {
		o := &set.Objects[i]
		obj, kind, declared := o.Stored()
		out[i] = plan.Desired{
			Object:   obj,
			Kind:     kind,
			Declared: declared,
			Path:     o.Path,
			Line:     o.Line,
			Position: o.Position,
		}
	}
	return out
}

// loadedCommit is a commit with the objects that it declares, or the problems that reject it.
type loadedCommit struct {
	commit
	desired  []plan.Desired
	problems []object.Problem
	notes    []object.Problem
	fetched  time.Time
	changed  map[string]lastChange  // by path, as far as the history was read
	madeOf   map[state.Key][]string // the source files of each object that kustomize built, by the key of its Source
	// unrelated is the full hash of the commit in force if the histories of the two have no common commit, else "".
	unrelated string
	passed    []string // full hashes of the earlier commits of the same push
}

// take activates the commit at the branch's head, or records why it is rejected. If it returns an error, nothing has
// been written, and step names the step that failed.
func (f *follower) take(ctx context.Context, at head, since time.Time) (step string, err error) {
	if f.isActive(at) {
		f.warmLoader(ctx, at)
		return "", nil
	}
	var t loadedCommit
	if err := f.reread(ctx, at, func(c commit) error {
		t = loadedCommit{commit: c, fetched: time.Now()}
		return f.read(ctx, &t)
	}); err != nil {
		var unreachable *unreachableError
		if errors.As(err, &unreachable) {
			return "fetch", err
		}
		return "load", err
	}
	result, err := f.write(ctx, t)
	if err != nil {
		return "activate", err
	}
	f.report(t, result, since)
	f.queueEffect(result.effect)
	return "", nil
}

// warmLoader loads the active commit into the loader's cache, unless that needs a fetch, so that the next commit
// decodes only what it changes. It is only an optimisation, so it ignores errors.
func (f *follower) warmLoader(ctx context.Context, at head) {
	objects, err := f.repository.objects(ctx, at, withoutFetch)
	if err != nil {
		return
	}
	if c, err := readCommit(objects, at); err == nil {
		_ = f.read(ctx, &loadedCommit{commit: c})
	}
}

// read loads the manifests of a commit, and finds out who last changed the files of new and changed objects.
func (f *follower) read(ctx context.Context, t *loadedCommit) error {
	start, parsed := time.Now(), f.loader.Stats().Parsed
	defer func() {
		f.metrics.load.Observe(time.Since(start).Seconds())
		f.metrics.decoded.Add(float64(f.loader.Stats().Parsed - parsed))
	}()
	tree, err := load.Git(t.objects, t.hash, f.Path)
	if errors.Is(err, load.ErrNoPath) {
		// The tree was read and lacks the directory. This must reject the commit, not delete everything.
		const message = "is no directory of this commit: nothing is changed; check --path"
		t.problems = []object.Problem{{Path: f.Path, Message: message}}
		return nil
	}
	if err != nil {
		return err
	}
	t.unrelated, t.passed = f.compare(ctx, t.commit)
	set, problems, err := f.loader.Load(ctx, tree)
	t.notes = set.Notes
	if err != nil || len(problems) > 0 {
		t.problems = problems
		return err
	}
	t.desired = Desired(set)
	t.madeOf = madeOf(set)
	t.changed = f.history(ctx, t)
	return nil
}

// history finds the commits that last changed the files of objects whose declaration is new or changed.
func (f *follower) history(ctx context.Context, t *loadedCommit) map[string]lastChange {
	paths := map[string]bool{}
	for i, was := range plan.Known(t.desired, f.store.View()) {
		if d := &t.desired[i]; was == nil || !bytes.Equal(was.Spec.Declared, d.Declared) {
			for _, path := range t.filesOf(sourceKey(d.Kind, d.Object), d.Path) {
				paths[path] = true
			}
		}
	}
	return lastChanges(ctx, t.commit, paths)
}

// outcome is the result of processing a commit. The commit was rejected if problems is set, held if hold is set, and
// otherwise activated.
type outcome struct {
	counts   plan.Counts
	problems []object.Problem
	hold     *plan.Hold
	dataKept []string // claims that the commit's message names, but whose data is not deleted
	version  state.Version
	effect   *effectJob // nil if there is nothing to simulate
	// passedOver means that the commit was taken back earlier, so it is not tried again.
	passedOver bool
}

// write activates, holds or rejects a commit in one transaction.
func (f *follower) write(ctx context.Context, t loadedCommit) (outcome, error) {
	var result outcome
	version, err := f.store.Update(ctx, func(tx *state.Txn) error {
		result = f.decide(tx, t, time.Now())
		return nil
	})
	result.version = version
	return result, err
}

// decide applies all of a commit, or only records in its Revision why it is rejected or held.
func (f *follower) decide(tx *state.Txn, t loadedCommit, now time.Time) outcome {
	requireCluster(tx)
	if f.wasTakenBack(tx, t) {
		f.passOver(tx, t)
		return outcome{passedOver: true}
	}
	var p plan.Plan
	result := outcome{problems: t.problems}
	if len(result.problems) == 0 {
		p, result.problems = plan.Compute(t.desired, Rules, tx)
	}
	if len(result.problems) > 0 {
		f.reject(tx, t, result.problems, now)
		return result
	}
	if result.hold = holdOf(tx, t, &p); result.hold != nil {
		deletes, _ := allowedDeletes(tx, t)
		f.hold(tx, t, &p, result.hold, now)
		result.effect = f.recordPlan(tx, t, &p, deletes)
		return result
	}
	if f.Activating != nil {
		f.Activating(f.store.View(), t.desired, &p)
	}
	plan.Apply(tx, p, t.provenance(), now)
	deleted, kept := deleteVolumes(tx, t, now)
	result.dataKept = kept
	f.activate(tx, t, &p, now)
	result.effect = f.recordPlan(tx, t, &p, deleted)
	result.counts = p.Counts // not the whole plan: it would stay in memory until the transaction is stored
	return result
}

// provenance returns what the commit's Sources record.
func (t *loadedCommit) provenance() plan.Commit {
	return plan.Commit{Hash: t.hash.String(), Author: t.author, LastChange: t.lastChange}
}

// lastChange returns the newest commit that changed any of an object's source files.
func (t *loadedCommit) lastChange(source *object.Source) (hash, author string, ok bool) {
	var last lastChange
	for _, path := range t.filesOf(state.KeyOf(source), source.Spec.Path) {
		if change, known := t.changed[path]; known && (!ok || change.age < last.age) {
			last, ok = change, true
		}
	}
	return last.hash, last.author, ok
}

// filesOf returns an object's source files: its manifest or, if kustomize built it, the files that it was built from.
func (t *loadedCommit) filesOf(source state.Key, manifest string) []string {
	if files := t.madeOf[source]; len(files) > 0 {
		return files
	}
	return []string{manifest}
}

// madeOf returns the source files of each object that kustomize built.
func madeOf(set load.Set) map[state.Key][]string {
	all := map[state.Key][]string{}
	for i := range set.Objects {
		if o := &set.Objects[i]; len(o.MadeOf) > 0 {
			all[sourceKey(o.Kind, o.Object)] = o.MadeOf
		}
	}
	return all
}

func sourceKey(kind object.Kind, obj object.Object) state.Key {
	return state.KeyOf(&object.Source{ObjectMeta: metav1.ObjectMeta{
		Namespace: obj.GetNamespace(),
		Name:      object.SourceName(kind, obj.GetName()),
	}})
}

// report logs the outcome of a commit and updates the metrics. since is when its head was first seen.
func (f *follower) report(t loadedCommit, result outcome, since time.Time) {
	took := time.Since(since)
	f.metrics.activation.Observe(took.Seconds())
	log := f.log.With("commit", short(t.hash), "branch", t.branch, "took", took)
	if result.passedOver {
		log.Info("commit was taken back and is not tried again; an empty commit on top of it would be")
		return
	}
	if len(result.problems) > 0 {
		f.metrics.revisions.WithLabelValues("rejected").Inc()
		first := result.problems[0]
		log.Warn("commit rejected", "problems", len(result.problems),
			"path", first.Path, "line", first.Line, "problem", first.Message)
		return
	}
	if hold := result.hold; hold != nil {
		f.metrics.revisions.WithLabelValues("held").Inc()
		log.Warn("commit held until the message of one confirms it", "why", hold.Reason(), "confirm", hold.Confirm)
		return
	}
	f.metrics.revisions.WithLabelValues("active").Inc()
	if len(result.dataKept) > 0 {
		log.Warn("data is not deleted, though the commit's message asks for it: "+
			"the claims have none or are still declared, or the commit is older than the one before it",
			"claims", result.dataKept)
	}
	n := result.counts
	log.Info("commit activated", "created", n.Created, "changed", n.Changed+n.Replaced, "deleted", n.Deleted,
		"untouched", n.Untouched, "version", uint64(result.version))
}
