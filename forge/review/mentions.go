package review

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
)

// maxListedMentions keeps a long description from pushing the plan out of the comment.
const maxListedMentions = 10

// Mention is a line that looks like a trailer, in a text that the forge may copy into the merge commit's message.
type Mention struct {
	Line  trailer.Mention
	Place string // such as "the description"; never contains untrusted text
}

func (m Mention) affectsData() bool { return plan.AffectsData(m.Line) }

func mentionsIn(place, text string) (mentions []Mention) {
	for _, line := range plan.Mentions(text) {
		mentions = append(mentions, Mention{Line: line, Place: place})
	}
	return mentions
}

// pullMentions returns the mentions in the titles and descriptions of pull requests that have the same commit. own is
// the number of the one that is reviewed.
func pullMentions(pulls []forge.Pull, own int) (mentions []Mention) {
	for _, pull := range pulls {
		var of string
		if pull.Number != own {
			of = fmt.Sprintf(" of pull request %d (same commit)", pull.Number)
		}
		mentions = append(mentions, mentionsIn("the title"+of, pull.Title)...)
		mentions = append(mentions, mentionsIn("the description"+of, pull.Description)...)
	}
	return mentions
}

// mentionsDigest changes whenever an edit of a pull request changes its review. It is "" if there are no mentions.
func mentionsDigest(mentions []Mention) string {
	if len(mentions) == 0 {
		return ""
	}
	return fmt.Sprintf(" %.8x", sha256.Sum256(fmt.Appendf(nil, "%#v", mentions)))
}

// findMentions sets Mentions. It omits the trailers of the newest commit, because the plan shows their effect, and
// the lines for other clusters.
func (r *Review) findMentions(
	ctx context.Context, objects storer.EncodedObjectStorer, t target, own trailer.Scope,
) error {
	commits, err := merge.AddedCommits(ctx, objects, t.commit, t.pull.Commit)
	if err != nil {
		return err
	}
	mentions := slices.Clone(t.mentions)
	for _, c := range commits {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		mentions = append(mentions, mentionsIn("commit "+object.ShortHash(c.Hash.String()), c.Message)...)
	}
	planned := map[string]bool{}
	for _, line := range plan.Mentions(commitMessage(objects, t.pull.Commit)) {
		planned[line.String()] = line.IsTrailer
	}
	r.Mentions = slices.DeleteFunc(mentions, func(m Mention) bool {
		_, scope := trailer.CutScope(m.Line.Value)
		return planned[m.Line.String()] || !scope.Matches(own)
	})
	return nil
}

// writeMentions lists the lines that could make the merge do more than the plan shows, trailers first.
func (r *Review) writeMentions(b *commentBuilder) {
	var trailers, quoted []string
	for _, m := range r.Mentions {
		item := "- " + messageSpan(m.Line.String()) + " in " + m.Place
		if m.Line.IsTrailer {
			trailers = append(trailers, item+" is a trailer: remove it, or repeat it in the last commit to plan it")
		} else {
			quoted = append(quoted, item+" is not a trailer, so it has no effect as it stands")
		}
	}
	items := append(trailers, quoted...)
	if len(items) > maxListedMentions {
		rest := "- " + display.Plural(len(items)-maxListedMentions, "more line")
		items = append(items[:maxListedMentions], rest)
	}
	b.list("⚠️ Not in this plan, but applied if they end the merge commit message", items)
}
