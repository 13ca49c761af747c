package preview

import (
	"context"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/gitsync/intent"
)

// withIntent reduces the message of in.head to what it asks of the cluster, as the cluster does.
func (in planInput) withIntent(ctx context.Context, target *planTarget) planInput {
	if in.head == nil {
		return in
	}
	objects := in.merged
	if objects == nil {
		objects = in.repo.Storer
	}
	in.reading = intent.Read(intent.Commit{
		Hash:     in.head.Hash,
		Tree:     in.head.TreeHash,
		Message:  in.head.Message,
		Objects:  objects,
		History:  intent.LocalHistory(ctx, in.repo.Storer),
		Branches: func() (map[string]plumbing.Hash, error) { return in.branches(target.status().Branch) },
	}, intent.TargetOf(&target.cluster, target.submodule, target.revisions))
	if in.newMessage(target) == "" {
		in.reading.Ambiguous, in.reading.OtherRenames = nil, nil
		in.reading.Notes = nil
	}
	head := *in.head
	head.Message = in.reading.Message
	in.head = &head
	return in
}

// branches returns the branches that the cluster sees: those of the clone's remotes, or else its own. Its own
// count only if they include the followed one.
func (in planInput) branches(followed string) (map[string]plumbing.Hash, error) {
	refs, err := in.repo.References()
	if err != nil {
		return nil, err
	}
	local, remote := map[string]plumbing.Hash{}, map[string]plumbing.Hash{}
	err = refs.ForEach(func(ref *plumbing.Reference) error {
		switch name := ref.Name(); {
		case ref.Type() != plumbing.HashReference:
		case name.IsBranch():
			local[name.Short()] = ref.Hash()
		case name.IsRemote():
			_, branch, _ := strings.Cut(name.Short(), "/")
			remote[branch] = ref.Hash()
		}
		return nil
	})
	if len(remote) > 0 || local[followed].IsZero() {
		return remote, err
	}
	return local, err
}
