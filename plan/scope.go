package plan

import (
	"iter"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// This file is the only one that lists Sources. So it alone decides which objects a commit is compared with: what it
// prunes, what counts towards a hold, and what a rollback restores.

// activeSources yields the declarations of the active commit in a namespace, or all of them if that is "".
func activeSources(r state.Reader, namespace string) iter.Seq[*object.Source] {
	return state.List[*object.Source](r, namespace)
}

func countActiveSources(r state.Reader) int { return state.Len[*object.Source](r) }
