// Package forge talks to the repository's host: GitHub, GitLab, Gitea, Forgejo, Bitbucket or Azure DevOps. It comments
// on pull requests and sets commit statuses. Other packages decide what the comments and statuses say. Start at Forge.
package forge

import (
	"context"
	"regexp"
	"strings"
)

// Forge is the service that hosts the repository. Its methods are safe to retry after any error.
type Forge interface {
	// Comment creates or updates the cluster's single comment on a pull request. text is Markdown, and link is the
	// comment's web URL.
	Comment(ctx context.Context, pull int, text string) (link string, err error)
	// ReadComment returns the text of the cluster's comment on a pull request, or "" if there is none.
	ReadComment(ctx context.Context, pull int) (string, error)
	// Pulls returns the open pull requests.
	Pulls(ctx context.Context) ([]Pull, error)
	// SetStatus sets the commit status that belongs to this cluster.
	SetStatus(ctx context.Context, commit string, s Status) error
	// LineURL returns the web URL of a line of a file in a commit.
	LineURL(commit, path string, line int) string
	// MaxCommentLen returns the maximum length of a comment, in characters.
	MaxCommentLen() int
	// SupportsDetails reports whether comments may hide parts in <details>. Bitbucket shows HTML as text.
	SupportsDetails() bool
}

// Pull is an open pull request.
type Pull struct {
	Number int
	Branch string // the source branch; "" if it is in a fork
	Target string // the target branch

	// Forges copy these into the message of the merge commit.
	Title, Description string

	// Only GitHub, GitLab, Gitea and Forgejo set these.
	IsByBot                         bool
	AsksForPreview, DeclinesPreview bool // it has PreviewLabel or NoPreviewLabel

	// Pipeline is the ID of its newest pipeline on GitLab, or 0 if it has no recent one. A commit status belongs to one
	// pipeline there, so it must be set again when this changes.
	Pipeline int64
}

// The labels that choose whether a pull request gets a preview.
const (
	PreviewLabel   = "preview"
	NoPreviewLabel = "no-preview"
)

// botBranch matches the branches of dependency bots, which often run under an ordinary account.
var botBranch = regexp.MustCompile(`^(dependabot|renovate)/`)

// classify records who has opened the pull request, and its labels. Branch must be set.
func (p *Pull) classify(isBotAccount bool, labels []string) {
	p.IsByBot = isBotAccount || botBranch.MatchString(p.Branch)
	for _, label := range labels {
		p.AsksForPreview = p.AsksForPreview || strings.EqualFold(label, PreviewLabel)
		p.DeclinesPreview = p.DeclinesPreview || strings.EqualFold(label, NoPreviewLabel)
	}
}

// Status is the content of a commit status.
type Status struct {
	State   State
	Title   string // a short text: what the commit status is waiting for, or why it failed
	Context string // the commit status's name: "mainstay/<cluster>", or "mainstay/<cluster>/plan" for pull requests
	Link    string // "" for none
	Pull    Pull   // the pull request that the commit status is about; zero for none
}

// State is the progress or outcome of a commit status.
type State string

// The states of a commit status. Only Success lets a pull request pass a required check.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
	Stopped State = "stopped" // abandoned before it finished, for example for a newer commit
)

// Opener returns the current forge of a followed submodule, or for "" that of the cluster's repository.
type Opener func(submodule string) (Forge, error)
