package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Keys of the commit message lines that confirm a commit that would otherwise be held.
const (
	DeleteObjects  = "Delete-Objects"  // its value is how many objects the commit may delete
	ReplaceHistory = "Replace-History" // its value is the revision in force, whose history the commit does not share
)

// A commit is held if its deletions exceed both of these limits.
const (
	maxDeleted      = 10
	maxDeletedShare = 30 // per cent of all declared objects
)

// Hold says why a commit waits until a person confirms it.
type Hold struct {
	Deleted    int      `json:"deleted"`              // objects that the commit would delete
	Declared   int      `json:"declared"`             // objects that are declared now
	Namespaces []string `json:"namespaces,omitempty"` // Namespaces that it would delete with their contents
	Unrelated  string   `json:"unrelated,omitempty"`  // the revision in force, if the histories have no common commit
	Confirm    string   `json:"confirm"`              // the commit message line that confirms it
}

// HoldOf returns why a plan needs a person's confirmation, or nil if it does not. r is the state that the plan was
// computed from. unrelated names the revision in force if it shares no history with the commit, and is otherwise "".
//
// Nothing is held in a store without Sources: there is no last declaration to compare with.
func HoldOf(p *Plan, r state.Reader, unrelated string) *Hold {
	h := &Hold{
		Deleted:    p.Counts.Deleted,
		Declared:   state.Len[*object.Source](r),
		Namespaces: p.emptiedNamespaces(),
	}
	if unrelated != "" && p.changesObjects() {
		h.Unrelated = unrelated
	}
	if !IsMuch(h.Deleted, h.Declared) && len(h.Namespaces) == 0 && h.Unrelated == "" || !p.isGuarded(r) {
		return nil
	}
	h.Confirm = fmt.Sprintf("%s: %d", DeleteObjects, h.Deleted)
	if h.Unrelated != "" {
		h.Confirm = ReplaceHistory + ": " + h.Unrelated
	}
	return h
}

// IsMuch reports whether deleting this many out of all objects needs confirmation.
func IsMuch(deleted, all int) bool { return deleted > maxDeleted && 100*deleted > maxDeletedShare*all }

// isGuarded reports whether holding deletions is enabled, either in the live Cluster or by this plan.
func (p *Plan) isGuarded(r state.Reader) bool {
	if cluster := tables.Cluster(r); cluster != nil && cluster.HoldsDeletions() {
		return true
	}
	return slices.ContainsFunc(p.Changes, func(c Change) bool {
		cluster, ok := c.After.(*object.Cluster)
		return ok && cluster.HoldsDeletions()
	})
}

func (p *Plan) changesObjects() bool {
	n := p.Counts
	return n.Created+n.Changed+n.Replaced+n.Deleted > 0
}

// emptiedNamespaces returns the Namespaces that are deleted together with objects in them.
func (p *Plan) emptiedNamespaces() (names []string) {
	filled := map[string]bool{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Action == Delete {
			filled[c.Key.Namespace] = true
		}
	}
	namespaces := object.KindFor[*corev1.Namespace]().Resource
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action == Delete && c.Kind.Resource == namespaces && filled[c.Key.Name] {
			names = append(names, c.Key.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Deletions lists the objects that a plan deletes and where they are declared now, Namespaces first.
func (p *Plan) Deletions() (all []object.Problem) {
	for i := range slices.Backward(p.Changes) {
		c := &p.Changes[i]
		if c.Action != Delete {
			continue
		}
		all = append(all, object.Problem{
			Path:    c.OldSource.Spec.Path,
			Line:    c.OldSource.Spec.Line,
			Object:  describe(c.shown()),
			Message: "would be deleted",
		})
	}
	return all
}

// Reason describes why the commit is held, as a clause that can end a sentence.
func (h *Hold) Reason() string {
	text := fmt.Sprintf("it would delete %d of %d objects", h.Deleted, h.Declared)
	switch len(h.Namespaces) {
	case 0:
	case 1:
		text += ", with namespace " + h.Namespaces[0] + " and all that is in it"
	default:
		text += ", with namespaces " + strings.Join(h.Namespaces, ", ") + " and all that is in them"
	}
	if h.Unrelated != "" {
		text = "its history has no commit in common with " + h.Unrelated + ", which is in force; " + text
	}
	return text
}

// ConfirmedBy reports whether a commit message confirms the held commit. The message may allow more deletions than the
// plan has, but not fewer: that would mean the commit deletes objects that its author does not know about.
func (h *Hold) ConfirmedBy(message string) bool {
	if h.Unrelated == "" {
		return MayDelete(message) >= h.Deleted
	}
	return slices.Contains(valuesOf(ReplaceHistory, message), h.Unrelated)
}

// MayDelete returns how many deletions a commit message allows, or 0 if it does not say.
func MayDelete(message string) (most int) {
	for _, value := range valuesOf(DeleteObjects, message) {
		if n, err := strconv.ParseInt(value, 10, 32); err == nil {
			most = max(most, int(n))
		}
	}
	return most
}

// valuesOf returns the value of each "key: value" line with the wanted key in a commit message.
func valuesOf(wanted, message string) (values []string) {
	for line := range strings.Lines(message) {
		if key, value, _ := strings.Cut(line, ":"); strings.EqualFold(key, wanted) {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}
