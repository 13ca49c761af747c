// Package forge talks to the repository's host: GitHub, GitLab, Gitea, Forgejo, Bitbucket or Azure DevOps. It comments
// on pull requests and sets checks on commits. Other packages decide on their content. Start at Forge.
package forge

import "context"

// Forge is the service that hosts the repository. Its methods are safe to retry after any error.
type Forge interface {
	// Comment creates or updates the cluster's single comment on a pull request. text is Markdown, and link is the
	// comment's web URL.
	Comment(ctx context.Context, pull int, text string) (link string, err error)
	// Pulls returns the open pull requests into a branch. It returns none if the forge keeps Git references for pull
	// requests, because those references are the better source.
	Pulls(ctx context.Context, into string) ([]Pull, error)
	// SetStatus sets the cluster's check of a commit.
	SetStatus(ctx context.Context, commit string, s Status) error
	// Longest returns the maximum length of a comment, in characters.
	Longest() int
	// Folds reports whether comments may hide parts in <details>. Bitbucket shows HTML as text.
	Folds() bool
}

// Pull is an open pull request.
type Pull struct {
	Number int
	Branch string // the source branch, in the same repository
}

// Status is the content of a check.
type Status struct {
	State   State
	Title   string // a short text: what the check is waiting for, or why it failed
	Context string // the check's name: "mainstay/<cluster>", or "mainstay/<cluster>/plan" for pull requests
	Link    string // "" for none
}

// State is the progress or outcome of a check.
type State string

// The states of a check.
const (
	Pending State = "pending"
	Success State = "success"
	Failure State = "failure"
	Stopped State = "stopped" // abandoned before it finished, for example for a newer commit
)
