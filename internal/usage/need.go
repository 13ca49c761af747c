package usage

import (
	"cmp"
	"slices"
)

// Need is what a container of a workload should request, judging by its history. An amount of zero is not known yet.
type Need struct {
	Subject
	Container string `json:"container"`
	Amount
	Seconds int64 `json:"seconds"` // how long it has been measured
}

// PutNeeds replaces all needs. The caller must not use the slice afterwards.
func (t *Table) PutNeeds(needs []Need) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.needs = needs
}

// Needs returns the needs in a namespace, or in all if it is "", ordered by workload and container.
func (t *Table) Needs(namespace string) []Need {
	t.mu.RLock()
	needs := append([]Need{}, t.needs...)
	t.mu.RUnlock()
	needs = slices.DeleteFunc(needs, func(n Need) bool { return namespace != "" && n.Namespace != namespace })
	slices.SortFunc(needs, func(a, b Need) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Container, b.Container))
	})
	return needs
}
