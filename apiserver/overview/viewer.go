// Package overview computes the views of the web UI. Its functions are pure. They read only through Objects and
// Health, so their results contain nothing that the user may not see. Start at Viewer.Home.
package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
)

// Viewer assembles the views from what one user sees of the cluster at one moment.
type Viewer struct {
	Objects *Objects
	Health  *Health
	Now     time.Time
}

// Item is an object with its health.
type Item struct {
	health.Ref
	State   health.State `json:"state,omitempty"`   // "" if the user may not see it
	Status  string       `json:"status,omitempty"`  // a few words, such as "2/3 ready"
	Cause   string       `json:"cause,omitempty"`   // why it is not Healthy
	Summary string       `json:"summary,omitempty"` // Cause in one line, if that quotes the engine
	Since   time.Time    `json:"since,omitzero"`
	Finding string       `json:"finding,omitempty"` // the ID of the finding that it belongs to
	Log     *health.Log  `json:"log,omitempty"`

	Compose *composeview.Part `json:"compose,omitempty"` // the service or volume that it belongs to
}

func (i Item) item() Item { return i }

// row is a type that embeds an Item.
type row interface{ item() Item }

// compareUrgency orders states from the worst to the best. Suspended is last, because it needs no attention.
func compareUrgency(a, b health.State) int {
	if a == health.Suspended && b == health.Healthy || a == health.Healthy && b == health.Suspended {
		return a.Compare(b)
	}
	return b.Compare(a)
}

// maxRows limits the lists of a view. A user narrows a longer list down to one application.
const maxRows = 2000

// List is the first items of a list, and the number of the others.
type List[T any] struct {
	Items   []T `json:"items"`
	Omitted int `json:"omitted,omitempty"`
}

func firstOf[T any](items []T, limit int) List[T] {
	n := min(len(items), limit)
	return List[T]{Items: append([]T{}, items[:n]...), Omitted: len(items) - n}
}

// worstOf returns the rows that need attention most.
func worstOf[T row](rows []T, limit int) List[T] {
	slices.SortFunc(rows, func(a, b T) int {
		return cmp.Or(compareUrgency(a.item().State, b.item().State), a.item().Compare(b.item().Ref))
	})
	return firstOf(rows, limit)
}
