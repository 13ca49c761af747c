// Package checks holds commits back until the checks in spec.checks have passed on the Git host. They wait in the
// Cluster's status, so that a new leader continues with them. Start at Admit, Poller.Poll and Next. Judge has the rule.
package checks

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Branch is the branch that the cluster follows in a repository.
type Branch struct {
	Name     string
	Deployed string // the commit that the cluster runs, or ""
}

// Query asks whether some checks of a commit have passed.
type Query struct {
	Commit string
	Names  []string // from spec.checks
	Branch Branch
}

// Report is what the Git host says about a commit.
type Report struct {
	Runs []Run
	// Deployed has the runs of the deployed commit. Only the workflows that are unfinished in Runs matter.
	Deployed []Run
	// Denied says what the token may not read, or is "".
	Denied string
}

// Run is one run of a workflow. A commit status, and a job of GitLab, is a run with one job and no state of its own.
type Run struct {
	ID       int64  // a later run has a greater one
	Source   string // what has started the run, such as a workflow and an event; a later run of it replaces this run
	Workflow string // the workflow's name, or ""
	Ref      string // the branch, tag or pull request that the run is for; "" if the Git host does not say
	State    object.CheckState
	Link     string
	Jobs     []Job

	// IsForPush means that a push or a merge queue has started the run. Only such a run is awaited for further jobs.
	IsForPush bool
	// AwaitsCluster means that a job is running `mainstay wait`, so the run cannot end before the commit is deployed.
	AwaitsCluster bool
}

// Job is the latest attempt of one job in a run.
type Job struct {
	Name    string
	State   object.CheckState
	Link    string
	MayFail bool // the CI system does not need the job to pass
}

// Lister asks the Git host about a commit.
type Lister func(context.Context, Query) (Report, error)

// Repository is the cluster's repository, or that of one of its followed submodules.
type Repository struct {
	Own       string // the location of the cluster's
	Submodule string // "" for the cluster's
	Location  string // of this repository; "" means Own
}

// Opener returns the Lister for a repository, or says why its checks cannot be read. It does not use the network.
type Opener func(repo Repository, forge object.ForgeSpec) (Lister, error)
