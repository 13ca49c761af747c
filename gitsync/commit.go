package gitsync

import (
	"fmt"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	own "github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxTextBytes limits the stored length of a commit's author, of its subject, and of an error message.
const maxTextBytes = 256

// commit is the commit at the head of a branch.
type commit struct {
	head
	submodule   string // "" in the cluster's repository
	objects     storer.EncodedObjectStorer
	author      string // name <email>
	subject     string
	committedAt time.Time
	tree        plumbing.Hash
	parents     []plumbing.Hash
	message     string
}

// key returns the key of the commit's Revision.
func (c commit) key() state.Key {
	return state.Key{Name: own.RevisionName(c.submodule, c.hash.String())}
}

func readCommit(objects storer.EncodedObjectStorer, tip head) (commit, error) {
	c, err := object.GetCommit(objects, tip.hash)
	if err != nil {
		return commit{}, fmt.Errorf("commit %s: %w", tip.hash, err)
	}
	subject, _, _ := strings.Cut(strings.TrimSpace(c.Message), "\n")
	return commit{
		head:        tip,
		objects:     objects,
		author:      authorOf(c),
		subject:     sanitizeText(subject),
		committedAt: c.Committer.When.UTC(),
		tree:        c.TreeHash,
		parents:     c.ParentHashes,
		message:     c.Message,
	}, nil
}

func authorOf(c *object.Commit) string {
	return sanitizeText(fmt.Sprintf("%s <%s>", c.Author.Name, c.Author.Email))
}

// sanitizeText returns text as valid UTF-8 of at most maxTextBytes bytes, so that it can be stored. It keeps control
// characters, so callers must escape them when they print the text.
func sanitizeText(text string) string {
	text = strings.ToValidUTF8(strings.TrimSpace(text), "\ufffd")
	if len(text) <= maxTextBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxTextBytes-len("…")], "") + "…"
}
