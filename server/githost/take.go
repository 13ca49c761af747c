package githost

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// take applies the acceptable moves of a push, and returns the move of the followed branch, if there is one. If it
// returns an error, nothing was applied.
func (h *Host) take(ctx context.Context, p *push, pack []byte, out *terminal) (deployed origin.Move, err error) {
	if err := p.checkOptions(); err != nil {
		return origin.Move{}, err
	}
	if err := h.writing.Acquire(ctx, 1); err != nil {
		return origin.Move{}, err
	}
	defer h.writing.Release(1)
	repo, err := h.Origin.Open()
	if err == nil && len(pack) > 0 {
		repo, err = repo.With(pack)
	}
	if err != nil {
		return origin.Move{}, err
	}
	t := &pendingPush{Host: h, push: p, repo: repo, out: out, branch: h.deployed(repo, p)}
	t.checkMoves()
	if _, err := t.needed(); err != nil { // check for missing objects before the commit is judged
		return origin.Move{}, err
	}
	if err := t.judge(ctx); err != nil {
		return origin.Move{}, err
	}
	if err := t.write(ctx); err != nil {
		return origin.Move{}, err
	}
	for _, m := range p.accepted() {
		if m.Name == t.branch {
			deployed = m
		}
	}
	return deployed, nil
}

// pendingPush is a push that is being checked and applied.
type pendingPush struct {
	*Host
	*push
	repo   *origin.Repository // includes the pushed objects
	out    *terminal
	branch plumbing.ReferenceName // the branch that the cluster follows
	begins *object.Cluster        // the Cluster to create, if there is none yet
}

func (p *push) checkOptions() error {
	for _, option := range p.options {
		if option != optionWait {
			return fmt.Errorf("there is no option %q: `git push -o %s` shows progress until the commit runs",
				object.Shorten(option), optionWait)
		}
	}
	return nil
}

// deployed returns the branch that the cluster follows. In an empty repository, the push decides if --branch does not.
func (h *Host) deployed(repo *origin.Repository, p *push) plumbing.ReferenceName {
	switch cluster := tables.Cluster(h.Origin.Store.View()); {
	case h.Branch != "":
		return plumbing.NewBranchReferenceName(strings.TrimPrefix(h.Branch, "refs/heads/"))
	case repo.Head != "":
		return repo.Head
	case cluster != nil && cluster.Status.Branch != "":
		return plumbing.NewBranchReferenceName(cluster.Status.Branch)
	}
	var pushed []plumbing.ReferenceName
	for _, m := range p.moves {
		if m.Name.IsBranch() {
			pushed = append(pushed, m.Name)
		}
	}
	for _, usual := range []plumbing.ReferenceName{plumbing.Main, plumbing.Master} {
		if slices.Contains(pushed, usual) {
			return usual
		}
	}
	return append(pushed, plumbing.Main)[0]
}

// checkMoves refuses moves that any Git repository would refuse, and the deletion of the followed branch.
func (t *pendingPush) checkMoves() {
	after := maps.Clone(t.repo.References)
	for i := range t.moves {
		m := &t.moves[i]
		if m.refused = t.checkMove(m.Move); m.refused != "" {
			continue
		}
		if after[m.Name] = m.New; m.New.IsZero() {
			delete(after, m.Name)
		}
	}
	below := map[plumbing.ReferenceName]bool{} // names that are a path prefix of another name
	for name := range after {
		for above := range above(name) {
			below[above] = true
		}
	}
	for i := range t.moves {
		m := &t.moves[i]
		if m.refused != "" || m.New.IsZero() {
			continue
		}
		for above := range above(m.Name) {
			_, taken := after[above]
			below[m.Name] = below[m.Name] || taken
		}
		if below[m.Name] {
			m.refused = "another name is in the way: Git cannot have both a and a/b"
		}
	}
	t.allOrNone()
}

// above yields the path prefixes of name: refs, refs/heads and refs/heads/a for refs/heads/a/b.
func above(name plumbing.ReferenceName) iter.Seq[plumbing.ReferenceName] {
	return func(yield func(plumbing.ReferenceName) bool) {
		for i, c := range name {
			if c == '/' && !yield(name[:i]) {
				return
			}
		}
	}
}

func (t *pendingPush) checkMove(m origin.Move) string {
	now, exists := t.repo.References[m.Name]
	switch {
	case !strings.HasPrefix(m.Name.String(), "refs/") || m.Name.Validate() != nil || len(m.Name) > origin.MaxName:
		return "this is not a valid name for a branch or a tag"
	case m.Old != now:
		return "it has moved meanwhile: fetch first"
	case m.New.IsZero() && !exists:
		return "it does not exist"
	case m.New.IsZero() && m.Name == t.branch:
		return "the cluster follows this branch, so it cannot be deleted"
	case m.New.IsZero():
		return ""
	case !exists && len(t.repo.References) >= origin.MaxReferences:
		return fmt.Sprintf("there are %d branches and tags already: delete some first", len(t.repo.References))
	case t.repo.HasEncodedObject(m.New) != nil:
		return "the push lacks " + m.New.String()
	}
	if _, err := t.repo.EncodedObject(plumbing.CommitObject, m.New); err != nil && m.Name.IsBranch() {
		return "a branch must point to a commit, and this object is not one"
	}
	return ""
}

// allOrNone refuses the rest if one part of an atomic push is refused.
func (t *pendingPush) allOrNone() {
	if slices.Contains(t.can, "atomic") && len(t.accepted()) < len(t.moves) {
		t.refuse("another part was refused, and --atomic wants all or none")
	}
}

// needed returns the objects that the accepted moves add.
func (t *pendingPush) needed() ([]plumbing.Hash, error) {
	var tips []plumbing.Hash
	for _, m := range t.accepted() {
		if !m.New.IsZero() {
			tips = append(tips, m.New)
		}
	}
	return t.repo.Added(tips)
}

// write applies the accepted moves in one transaction.
func (t *pendingPush) write(ctx context.Context) error {
	moves := t.accepted()
	if len(moves) == 0 {
		return nil
	}
	objects, err := t.needed()
	if err != nil {
		return err
	}
	restored := origin.RestoredName(t.branch) // obsolete once the branch exists again
	if hash, ok := t.repo.References[restored]; ok && slices.ContainsFunc(moves, isOf(t.branch)) {
		moves = append(moves, origin.Move{Name: restored, Old: hash})
	}
	store := t.Origin.Store
	var alive []plumbing.Hash
	for rev := range state.List[*object.Revision](store.View(), "") {
		alive = append(alive, plumbing.NewHash(rev.Spec.Commit))
	}
	update, err := t.repo.Prepare(t.branch, moves, objects, alive)
	if err != nil {
		return err
	}
	_, err = store.Update(ctx, func(tx *state.Txn) error {
		if t.begins != nil {
			tx.Create(t.begins.DeepCopy())
		}
		return update.Write(tx)
	})
	return err
}

func isOf(name plumbing.ReferenceName) func(origin.Move) bool {
	return func(m origin.Move) bool { return m.Name == name }
}

// explain returns a one-line message that tells the user why the push failed.
func explain(err error) string {
	var missing *origin.MissingError
	switch {
	case errors.As(err, &missing):
		return missing.Error() + ": if this is a shallow clone, run `git fetch --unshallow` first"
	case errors.Is(err, state.ErrNotLeader):
		return "another server has just taken the lead: push again"
	case errors.Is(err, state.ErrUnknown):
		return "the servers have not confirmed it: fetch shows whether it was taken, and pushing again does no harm"
	}
	return object.OneLine(err.Error())
}
