package githost

import (
	"context"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// waitAtMost exceeds the default progress deadline of ten minutes, after which a stuck rollout fails.
	waitAtMost = 15 * time.Minute
	// keepAliveEvery is the interval between keep-alive packets.
	keepAliveEvery = 20 * time.Second
)

// wait shows a commit's progress until it is running or has reached another final state.
func (h *Host) wait(ctx context.Context, pushed origin.Move, out *terminal) {
	commit := pushed.New
	store, begun := h.Origin.Store, time.Now()
	for said := ""; time.Since(begun) < waitAtMost; {
		text, ended := fateOf(store.View(), pushed.Name, commit.String())
		if text != said {
			out.say("%s", text)
			said = text
		}
		if ended {
			return
		}
		changed := func(r state.Reader) bool {
			next, _ := fateOf(r, pushed.Name, commit.String())
			return next != said
		}
		if store.AwaitFor(ctx, keepAliveEvery, changed) != nil || out.keepAlive() != nil {
			return // the client has disconnected
		}
	}
	out.say("It does not run after %s. To go on waiting: mainstay wait --commit %s", waitAtMost, commit)
}

// fateOf describes the progress of a pushed commit, and reports whether that state is final.
func fateOf(r state.Reader, branch plumbing.ReferenceName, commit string) (text string, ended bool) {
	cluster := tables.Cluster(r)
	rev, known := state.Get[*object.Revision](r, state.Key{Name: gitsync.RevisionName(commit)})
	head := isHead(r, branch, commit)
	// Until the cluster has seen the branch move, any Revision found belongs to an earlier push of the same commit.
	if cluster == nil || !known || head && cluster.Status.Head != commit {
		switch {
		case !head:
			return "Another push took its place before the cluster took it in.", true
		case state.Len[*corev1.Node](r) == 0:
			return "Waiting for the first node: on a server, `mainstay token create --role agent` says how.", false
		}
		return "Taking it in.", false
	}
	switch rev.Status.Phase {
	case object.RevisionConverged:
		return "All of it runs.", true
	case object.RevisionFailed:
		text := "It failed: " + object.OneLine(rev.Status.Message)
		if rev.Status.TakenBack {
			text += ". It was taken back: " + rev.Status.Fallback + " is in force again."
		}
		return text, true
	case object.RevisionSuperseded:
		return "Another commit took its place before all of it ran.", true
	case object.RevisionRejected, object.RevisionHeld:
		return "The cluster has changed meanwhile and did not accept it: `mainstay status` says why.", true
	}
	if rev.Status.Message == "" {
		return "It is in force, and its workloads are starting.", false
	}
	return "Waiting: " + object.OneLine(rev.Status.Message), false
}

// isHead reports whether the branch points to the commit.
func isHead(r state.Reader, branch plumbing.ReferenceName, commit string) bool {
	ref, ok := state.Get[*object.GitReference](r, state.Key{Name: branch.String()})
	return ok && ref.Spec.Hash == commit
}
