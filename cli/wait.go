package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/object"
)

// waitOptions are the flags of `wait`.
type waitOptions struct {
	connection
	commit  string
	timeout time.Duration
}

// defaultWait is Kubernetes' default progress deadline of a Deployment: a commit that has not converged by then has
// failed.
const defaultWait = 10 * time.Minute

func waitCommand() *cobra.Command {
	o := &waitOptions{}
	cmd := &cobra.Command{
		Use:     "wait [--commit COMMIT]",
		GroupID: GroupCommit,
		Short:   "Wait until a commit runs",
		Long: `Waits until the cluster has taken in a commit and everything in it runs. The commit may be pushed later:
it need not be known yet. Without --commit it is the HEAD of the Git repository here or, outside of one, the head of
the branch as the cluster knows it now. Exits with

  0  it converged: all it declares runs
  1  it was rejected, is held, failed, was taken back, or superseded by another commit, perhaps before it was taken in;
     says why
  2  --timeout passed, or the server cannot be asked; says what was still missing`,
		Example: `  git push && mainstay wait
  mainstay wait --commit 3f2a9c1 --timeout 5m`,
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return needsCommits(o.run(cmd)) },
	}
	o.addFlags(cmd)
	const usage = "the `COMMIT`: a hash or the beginning of one, or a ref of the repository here (default HEAD)"
	cmd.Flags().StringVar(&o.commit, "commit", "", usage)
	cmd.Flags().DurationVar(&o.timeout, "timeout", defaultWait, "how long to wait at most; 0 is for ever")
	return cmd
}

func (o *waitOptions) run(cmd *cobra.Command) error {
	if o.timeout < 0 {
		return errors.New("--timeout cannot be negative; 0 is for ever")
	}
	hash, err := o.hash()
	if err != nil {
		return err
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	isLocal := hash != "" && !hashPattern.MatchString(o.commit) // found in the local repository
	if hash == "" {
		if hash, err = headOfCluster(ctx, c); err != nil {
			return err
		}
	}
	if o.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, o.timeout, errTimeout)
		defer cancel()
	}
	if isLocal {
		const instead = "Run this there, or give the hash of the commit: mainstay wait --commit HASH"
		if err := checkRepository(ctx, c, instead); err != nil {
			return err
		}
	}
	w := &waiter{
		hash:      hash,
		revisions: map[string]*object.Revision{},
		unsynced:  len(waitKinds()),
		progress:  progress{w: cmd.ErrOrStderr()},
	}
	err = w.run(ctx, c)
	w.progress.clear()
	switch {
	case errors.Is(err, errDecided):
		return w.answer(cmd.OutOrStdout(), time.Now())
	case errors.Is(err, errTimeout):
		return fmt.Errorf("%s has not converged within %s: %s", short(hash), o.timeout, w.missing())
	}
	return err
}

var (
	errTimeout = errors.New("the time given by --timeout has passed")
	errDecided = errors.New("the commit's outcome is known")

	hashPattern = regexp.MustCompile(`^[0-9a-fA-F]{4,64}$`)
)

// hash returns the hash of the commit to wait for, or the beginning of it if the user typed only that. Without --commit
// it is the HEAD of the local repository, not the cluster's head: just after a push, the cluster may still be at the
// previous commit. It is "" if there is no local repository, so that only the cluster knows the head.
func (o *waitOptions) hash() (string, error) {
	if hashPattern.MatchString(o.commit) {
		return strings.ToLower(o.commit), nil
	}
	hash, err := resolveRef(cmp.Or(o.commit, "HEAD"))
	if o.commit == "" && errors.Is(err, git.ErrRepositoryNotExists) {
		return "", nil
	}
	return hash, err
}

// headOfCluster returns the head of the branch as the cluster knows it.
func headOfCluster(ctx context.Context, c *client) (string, error) {
	cluster, err := clusterOf(ctx, c, nil)
	if err == nil && cluster.Status.Head == "" {
		err = errors.New("the cluster has not seen any commit yet: " +
			"say which to wait for by --commit COMMIT; `mainstay status` says more")
	}
	return cluster.Status.Head, err
}

// waiter holds what the server has reported about the commit so far. Only one goroutine uses it, so it needs no lock.
type waiter struct {
	hash      string                      // of the commit, or the beginning of its hash
	revisions map[string]*object.Revision // by name
	cluster   object.Cluster
	unsynced  int    // how many kinds have not been listed completely yet
	firstHead string // the branch's head when the wait began
	checked   string // the last head that was checked by wasPassedOver
	diverged  bool   // during the wait, the branch moved to a head that is not in the commit's history

	progress    progress
	lastMissing string    // what was missing at the last call of showProgress
	lastShown   time.Time // when showProgress last printed something
}

const (
	// progressEvery is how often progress is checked. A state that lasts less is not worth a line in a pipeline's log.
	progressEvery = time.Second
	// maxSilence is how long nothing is shown while the state keeps changing.
	maxSilence = 3 * time.Second
)

// showProgress prints what the commit is still waiting for. It does so only if that is the same as at the previous
// call, or if nothing has been printed for maxSilence.
func (w *waiter) showProgress(now time.Time) {
	missing := w.missing()
	if missing == w.lastMissing || now.Sub(w.lastShown) >= maxSilence {
		w.progress.say("Waiting for " + short(w.hash) + ": " + missing)
		w.lastShown = now
	}
	w.lastMissing = missing
}

// waitKinds returns the kinds to watch for the outcome of a commit.
func waitKinds() []object.Kind {
	return []object.Kind{object.KindFor[*object.Revision](), object.KindFor[*object.Cluster]()}
}

// run follows the cluster until the commit's outcome is known, and then returns errDecided.
func (w *waiter) run(ctx context.Context, c *client) error {
	g, ctx := errgroup.WithContext(ctx)
	changes := make(chan change)
	for _, k := range waitKinds() {
		g.Go(func() error { return c.followAll(ctx, k, changes) })
	}
	g.Go(func() error {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case now := <-tick.C:
				w.showProgress(now)
			case ch := <-changes:
				if err := w.take(ch); err != nil {
					return err
				}
			}
		}
	})
	return g.Wait()
}

// take records a change. It returns errDecided as soon as all kinds have been listed and the commit's outcome is known.
func (w *waiter) take(ch change) error {
	switch obj := ch.object.(type) {
	case *object.Revision:
		w.revisions[obj.Name] = obj
		if ch.deleted {
			delete(w.revisions, obj.Name)
		}
	case *object.Cluster:
		w.cluster = *obj
	}
	if ch.synced {
		w.unsynced--
	}
	if w.unsynced > 0 {
		return nil
	}
	w.firstHead = cmp.Or(w.firstHead, w.cluster.Status.Head)
	found := w.matches()
	if len(found) > 1 {
		return fmt.Errorf("%s is the beginning of several commits: %s", w.hash, strings.Join(hashes(found), ", "))
	}
	if len(found) == 1 && found[0].Status.Phase != object.RevisionActive && found[0].Status.Phase != "" {
		return errDecided
	}
	if len(found) == 0 && w.wasPassedOver() {
		return errDecided
	}
	return nil
}

// wasPassedOver reports whether the branch moved past the commit before the cluster saw it: of several commits pushed
// in quick succession, the cluster takes in only the last.
func (w *waiter) wasPassedOver() bool {
	s := w.cluster.Status
	if s.Head == "" || s.Head == w.checked {
		return false
	}
	if !w.hasRevision(s.Head) {
		return false // the revisions of the head and of commits before it may still arrive
	}
	w.checked = s.Head // only once for each head, because it may take a walk through a long history
	if isBehind(w.hash, s.Head, s.Branch) {
		return true
	}
	// The first head may be the one that a forced push of the commit is about to replace.
	w.diverged = s.Head != w.firstHead && lacksHead(w.hash, s.Head)
	return w.diverged
}

func (w *waiter) hasRevision(commit string) bool {
	for _, r := range w.revisions {
		if r.Spec.Commit == commit {
			return true
		}
	}
	return false
}

// matches returns the revisions whose commit begins with the hash.
func (w *waiter) matches() []*object.Revision {
	var found []*object.Revision
	for _, name := range slices.Sorted(maps.Keys(w.revisions)) {
		if strings.HasPrefix(w.revisions[name].Spec.Commit, w.hash) {
			found = append(found, w.revisions[name])
		}
	}
	return found
}

func hashes(revisions []*object.Revision) []string {
	var all []string
	for _, r := range revisions {
		all = append(all, r.Spec.Commit)
	}
	return all
}

// missing says why the commit has not converged yet.
func (w *waiter) missing() string {
	if found := w.matches(); len(found) == 1 {
		if m := found[0].Status.Message; m != "" {
			return oneLine(m)
		}
		if pauses := paused(&w.cluster); object.IsRecovering(&w.cluster) && len(pauses) > 0 {
			return oneLine(pauses[0])
		}
		return "it is active, and its workloads are starting"
	}
	s := w.cluster.Status
	switch {
	case w.unsynced > 0:
		return "the server has not answered yet"
	case s.Error != "":
		return "the cluster has not seen it, since it cannot read its repository: " + oneLine(s.Error)
	case s.Head != "" && strings.HasPrefix(s.Head, w.hash):
		return "it is being read"
	case s.Head != "":
		head := short(s.Head)
		return fmt.Sprintf("the cluster has not seen it; branch %s is at %s. Has it been pushed?", s.Branch, head)
	case w.cluster.Name != "":
		return "the cluster has not seen any commit yet, perhaps for want of a node: `mainstay status` says more"
	}
	return "the cluster has not seen any commit yet"
}

// answer prints what became of the commit.
func (w *waiter) answer(out io.Writer, now time.Time) error {
	say := func(colour, mark, text string) {
		fmt.Fprintf(out, "%s %s\n", paint(out, colour, mark), fold(text, widthOf(out), "  "))
	}
	found := w.matches()
	if len(found) == 0 {
		say(yellow, "✗", short(w.hash)+" "+w.passedOver())
		return errSaidNo
	}
	r := found[0]
	commit := commitOf(r, w.cluster.Status.Revision)
	name := short(r.Spec.Commit) + " " + quoted(r.Spec.Subject)
	switch r.Status.Phase {
	case object.RevisionConverged:
		text := fmt.Sprintf("%s converged %s", name, since(r.Status.EndedAt, now)+" ago")
		if t := took(commit); t != "-" {
			text += ", " + t + " after it became active"
		}
		if !commit.InForce {
			text += "; another commit is in force now"
		}
		say(green, "✓", text)
		return nil
	case object.RevisionRejected:
		say(red, "✗", name+" was rejected:")
		printProblems(out, r.Status.Problems, commit.Total)
	case object.RevisionHeld:
		say(red, "✗", name+" is held: "+oneLine(r.Status.Message))
		if err := printHeld(out, commit); err != nil {
			return err
		}
	case object.RevisionSuperseded:
		say(yellow, "✗", name+" was superseded"+w.successor(r)+" before it converged")
	default:
		text := name + " failed: " + oneLine(r.Status.Message)
		if commit.TakenBack {
			text += ". It was taken back: " + short(commit.Fallback) + " is in force again"
		}
		say(red, "✗", text)
	}
	return errSaidNo
}

// passedOver says why the commit has no revision and will get none.
func (w *waiter) passedOver() string {
	head := short(w.cluster.Status.Head)
	if w.diverged {
		return fmt.Sprintf("was not taken in, and branch %s went on to %s, which is not in its history: "+
			"`git fetch` shows whether %[2]s has it; if not, it needs a rebase or a merge",
			w.cluster.Status.Branch, head)
	}
	return fmt.Sprintf("was superseded by %s before it was taken in: "+
		"`mainstay wait --commit %[1]s` waits for that one", head)
}

// successor names the revision that replaced r, as the end of a phrase, or returns "" if that revision is gone.
func (w *waiter) successor(r *object.Revision) string {
	next := object.Successor(r, maps.Values(w.revisions))
	if next == nil {
		return ""
	}
	return " by " + short(next.Spec.Commit) + " " + quoted(next.Spec.Subject)
}
