package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Keys of the commit message trailers that confirm a commit that would otherwise be held.
const (
	DeleteObjects  = "Delete-Objects"  // value: how many objects, or services and volumes, the commit may delete
	ReplaceHistory = "Replace-History" // value: the commit whose history is replaced
	// ChangePassword has as its value the objects whose generated values the commit may change, as namespace/name.
	ChangePassword = "Change-Password"
)

// A commit is held if its deletions exceed both of these limits.
const (
	maxDeleted        = 10
	maxDeletedPercent = 30 // per cent of all declared objects
)

// Hold says why a commit is held until a user confirms it.
type Hold struct {
	Deleted    int      `json:"deleted"`              // objects that the commit would delete
	Declared   int      `json:"declared"`             // objects that are declared now
	Namespaces []string `json:"namespaces,omitempty"` // Namespaces that would be deleted with their contents
	Projects   []string `json:"projects,omitempty"`   // the Compose projects among them, by their own names
	Unrelated  string   `json:"unrelated,omitempty"`  // the active revision, if the histories have no common commit
	Protected  []string `json:"protected,omitempty"`  // protected objects that would be deleted
	Passwords  []string `json:"passwords,omitempty"`  // objects in which generated values would change
	Mounts     []string `json:"mounts,omitempty"`     // Compose services and workloads in which files would be hidden
	Paths      []string `json:"paths,omitempty"`      // the paths of those files, as namespace/service:path
	Unmounted  []string `json:"unmounted,omitempty"`  // further such paths, which would be left without a volume
	Removed    []string `json:"removed,omitempty"`    // further such paths, of containers that would be removed
	Added      []string `json:"added,omitempty"`      // the new services and workloads that lack those volumes
	Renames    []string `json:"renames,omitempty"`    // the lines that would give them the data of an image's VOLUMEs
	Upgrade    bool     `json:"upgrade,omitempty"`    // the commit would apply an upgrade that could not be deferred
	Unscoped   []string `json:"unscoped,omitempty"`   // trailers that act on data, but do not name this cluster
	Confirm    string   `json:"confirm"`              // the trailers that confirm the commit, one on each line
	// Parts counts the same changes in the terms of Compose. It is empty if no project is declared.
	Parts []object.PartCount `json:"parts,omitempty"`
	// Replacements are the objects whose immutable fields would change.
	Replacements []Replacement `json:"replacements,omitempty"`
	// Requested is set only in the JSON of `mainstay plan`, if the commit's message requests deletions. CI pipelines
	// stop if a plan has a Hold, and they must also stop for requested deletions. If Confirm is "", the cluster would
	// not hold the commit.
	Requested *object.RequestedDeletions `json:"ordered,omitempty"`
}

// HoldOf returns why a plan needs confirmation, or nil if it needs none. r is the state that the plan was computed
// from. unrelated names the active revision if that revision shares no history with the commit; otherwise unrelated is
// "".
//
// Nothing is held in a store without Sources: there are no previous declarations to compare with.
func HoldOf(p *Plan, r state.Reader, unrelated string) *Hold {
	h := &Hold{
		Deleted:    p.Counts.Deleted,
		Declared:   countActiveObjects(r),
		Namespaces: p.deletedNonEmptyNamespaces(),
		Protected:  append(p.protectedDeletions(r), p.protectedByApplications(r)...),
		Passwords:  p.changedPasswords(r),
		Upgrade:    upgrade.Current(r).Incomplete,
		Unscoped:   p.unscopedLines(r),
	}
	mounts := p.mountChanges(r)
	h.Mounts = mounts.workloads
	h.Paths, h.Unmounted = mounts.hidden, mounts.unmounted
	h.Removed, h.Added = mounts.removed, mounts.added
	h.Renames = p.imageRenameLines(r, mounts.renames)
	h.Replacements = p.replacements()
	for _, name := range h.Namespaces {
		if namespace, ok := state.Get[*corev1.Namespace](r, state.Key{Name: name}); ok {
			if part := composeview.PartOf(namespace); part != nil {
				h.Projects = append(h.Projects, part.Project)
			}
		}
	}
	enabled := p.holdsDeletions(r)
	if enabled && unrelated != "" && p.changesObjects() {
		h.Unrelated = unrelated
	}
	exceeded := ExceedsDeleteLimit(h.Deleted-p.countConverted(), h.Declared) ||
		len(h.Namespaces) > 0 || h.Unrelated != ""
	var trailers []string
	switch {
	case h.Unrelated != "":
		trailers = append(trailers, ReplaceHistory+": "+h.Unrelated)
	case exceeded && enabled && !p.isHarmlessRevert(r) || len(h.Protected) > 0:
		trailers = append(trailers, DeleteObjects+": "+p.deletionValue(r))
	}
	if len(h.Passwords) > 0 {
		trailers = append(trailers, ChangePassword+": "+strings.Join(h.Passwords, ", "))
	}
	if len(h.Mounts) > 0 {
		trailers = append(trailers, ReplaceMounts+": "+strings.Join(h.Mounts, ", "))
	}
	if len(h.Replacements) > 0 {
		trailers = append(trailers, ReplaceObjects+": "+strings.Join(h.replaced(), ", "))
	}
	if h.Upgrade {
		trailers = append(trailers, upgrade.AcceptAll)
	}
	trailers = append(trailers, h.Unscoped...)
	for i, line := range trailers {
		trailers[i] = p.Scope(r).Qualify(line)
	}
	h.Confirm = strings.Join(trailers, "\n")
	if h.Confirm == "" {
		return nil
	}
	h.Parts = p.Parts()
	return h
}

// replaced returns the names of the Replacements.
func (h *Hold) replaced() (names []string) {
	for _, r := range h.Replacements {
		names = append(names, r.Object)
	}
	return names
}

// laterKeys are the keys that follow the trailer for deletions in Confirm, in their order.
var laterKeys = []string{ChangePassword, ReplaceMounts, ReplaceObjects, upgrade.Trailer}

// Trailers returns each trailer of Confirm.
func (h *Hold) Trailers() []string {
	trailers, rest := []string{}, h.Confirm
	for _, start := range slices.Concat(laterKeys, h.Unscoped) {
		if first, values, ok := strings.Cut(rest, "\n"+start); ok {
			trailers, rest = append(trailers, first), start+values
		}
	}
	return append(trailers, rest)
}

// AllowsDeletions reports whether the commit's deletions need no confirmation.
func (h *Hold) AllowsDeletions() bool {
	firstKey, _, _ := strings.Cut(h.Confirm, ":")
	return slices.Contains(laterKeys, firstKey) || firstKey == DeleteVolume || slices.Contains(transferKeys, firstKey)
}

// ExceedsDeleteLimit reports whether the number of deleted objects, out of total, requires confirmation.
func ExceedsDeleteLimit(deleted, total int) bool {
	return deleted > maxDeleted && 100*deleted > maxDeletedPercent*total
}

// holdsDeletions reports whether holding deletions is enabled, either in the live Cluster or by this plan.
func (p *Plan) holdsDeletions(r state.Reader) bool {
	if cluster := tables.Cluster(r); cluster != nil && cluster.HoldsDeletions() {
		return true
	}
	return slices.ContainsFunc(p.Changes, func(c Change) bool {
		cluster, ok := c.After.(*object.Cluster)
		return ok && cluster.HoldsDeletions()
	})
}

// countConverted counts the objects that are deleted as custom resources and created as a built-in kind, or the
// reverse. That happens at the first commit after an upgrade that builds their kind in.
func (p *Plan) countConverted() (n int) {
	if p.Counts.Deleted <= maxDeleted {
		return 0
	}
	type identity struct {
		kind schema.GroupKind
		key  state.Key
	}
	seen := map[identity]bool{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Action == Create || c.Action == Delete {
			kind, key := c.displayKindAndKey()
			id := identity{kind.GroupKind(), key}
			if seen[id] {
				n++
			}
			seen[id] = true
		}
	}
	return n
}

func (p *Plan) changesObjects() bool {
	n := p.Counts
	return n.Created+n.Changed+n.Replaced+n.Deleted > 0
}

// deletedNonEmptyNamespaces returns the Namespaces that are deleted together with objects in them.
func (p *Plan) deletedNonEmptyNamespaces() (names []string) {
	nonEmpty := map[string]bool{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Action == Delete && !isInventory(c.Kind) {
			nonEmpty[c.Key.Namespace] = true
		}
	}
	namespaces := object.KindFor[*corev1.Namespace]().Resource
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action == Delete && c.Kind.Resource == namespaces && nonEmpty[c.Key.Name] {
			names = append(names, c.Key.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Deletions lists the objects that a plan deletes and where they are declared now. Protected objects come first, then
// Namespaces, then the rest. A part of a Compose project is listed once.
func (p *Plan) Deletions() []object.Problem {
	var protected, others []object.Problem
	isDeleted := p.deletedParts()
	for i := range slices.Backward(p.Changes) {
		c := &p.Changes[i]
		if c.Action != Delete || isInventory(c.Kind) {
			continue
		}
		deletion := object.Problem{
			Path:    c.OldSource.Spec.Path,
			Line:    c.OldSource.Spec.Line,
			Object:  objectName(c.displayKindAndKey()),
			Message: "would be deleted",
			Code:    object.CodeDeletion,
		}
		isImplied := false
		if part := c.part(); part != nil {
			deletion.Object = part.String()
			if !part.IsMain(c.Kind.Kind) {
				deletion.Object, isImplied = "a part of "+deletion.Object, isDeleted[*part]
			}
		}
		if marker := protectionMarker(c.Before); marker != "" {
			deletion.Message += ", although it has " + marker
			protected = append(protected, deletion)
		} else if !isImplied {
			others = append(others, deletion)
		}
	}
	return append(protected, others...)
}

// Reason describes why the commit is held, as a clause that can end a sentence.
func (h *Hold) Reason() string {
	var reasons []string
	if !h.AllowsDeletions() {
		reasons = append(reasons, h.deletionReason())
	}
	if len(h.Passwords) > 0 {
		reasons = append(reasons, "it would change a chart's password or key in "+
			display.FirstFew(h.Passwords)+", but a database keeps its first password (to keep it, set it as a value; "+
			"a rebuild would not hold this commit)")
	}
	if len(h.Mounts) > 0 {
		reasons = append(reasons, h.mountReasons()...)
	}
	if len(h.Replacements) > 0 {
		reasons = append(reasons, h.replacementReason())
	}
	if h.Upgrade {
		reasons = append(reasons, "it would also apply the changes of an upgrade, which could not be deferred")
	}
	if len(h.Unscoped) > 0 {
		reasons = append(reasons, "other clusters may read this commit too, and "+quoteTrailer(h.Unscoped[0])+
			" does not single out this one (if it is for another cluster, push a commit without it)")
	}
	return strings.Join(reasons, "; ")
}

func (h *Hold) replacementReason() string {
	var fields []string
	for _, r := range h.Replacements {
		fields = append(fields, r.String())
	}
	return "it would change the immutable " + display.FirstFew(fields) + " (no data is deleted, and none is copied)"
}

func (h *Hold) mountReasons() (reasons []string) {
	hidden := h.Paths
	if len(hidden)+len(h.Unmounted)+len(h.Removed) == 0 { // from an older server
		hidden = h.Mounts
	}
	if len(hidden) > 0 {
		reasons = append(reasons, "it would hide the files that are now in "+display.FirstFew(hidden)+
			", by putting another volume or files of Git there")
	}
	if len(h.Unmounted) > 0 {
		reasons = append(reasons, "it would leave "+display.FirstFew(h.Unmounted)+
			" without a volume, so anything that is still written there would be lost with the container")
	}
	if len(h.Removed) > 0 {
		added := cmp.Or(display.FirstFew(h.Added), "many others")
		reason := "it would remove a container that has data at " + display.FirstFew(h.Removed) +
			", and add " + added + " without that data, so if that is a rename, the program would lose its files"
		if len(h.Renames) > 0 {
			var lines []string
			for _, line := range h.Renames {
				lines = append(lines, quoteTrailer(line))
			}
			reason += " (to take them along, do not confirm, but commit " + display.FirstFew(lines) + ")"
		}
		reasons = append(reasons, reason)
	}
	return reasons
}

// DeletedText says what a held commit deletes: its parts, or else a number of objects.
func DeletedText(parts []object.PartCount, objects int) string {
	if len(parts) == 0 || objects == 0 {
		return display.Plural(objects, "object")
	}
	isProject := func(c object.PartCount) bool { return c.Kind == composeview.Project } // its content says more
	parts = slices.DeleteFunc(slices.Clone(parts), isProject)
	return cmp.Or(wording.Deleted(parts), "many routes, files or other settings of services")
}

func (h *Hold) deletionReason() string {
	text := fmt.Sprintf("it would delete %d of %d objects", h.Deleted, h.Declared)
	if len(h.Parts) > 0 {
		text = "it would delete " + DeletedText(h.Parts, h.Deleted)
	}
	noun, names := "namespace", h.Namespaces
	if len(h.Projects) == len(names) {
		noun, names = "project", h.Projects
	}
	switch len(names) {
	case 0:
	case 1:
		text += ", with " + noun + " " + names[0] + " and everything in it"
	default:
		text += ", with " + noun + "s " + strings.Join(names, ", ") + " and everything in them"
	}
	if len(h.Protected) > 0 {
		text += ", including the protected " + display.FirstFew(h.Protected)
	}
	if h.Unrelated != "" {
		text = "its history has no commit in common with the active revision " + h.Unrelated + "; " + text
	}
	return text
}

// ConfirmedBy reports whether a commit message confirms the held commit. The message may allow more deletions than the
// plan has, but not fewer. A lower number means that the author does not know about some of the deletions.
func (h *Hold) ConfirmedBy(message string) bool {
	if !namesAll(ChangePassword, message, h.Passwords) || !namesAll(ReplaceMounts, message, h.Mounts) {
		return false
	}
	if !namesAll(ReplaceObjects, message, h.replaced()) {
		return false
	}
	if len(h.Unscoped) > 0 || h.Upgrade && !upgrade.AcceptsAll(message) {
		return false
	}
	if h.AllowsDeletions() {
		return true
	}
	if h.Unrelated == "" {
		return h.confirmsDeletions(message)
	}
	namesActive := func(commit string) bool { return strings.HasPrefix(commit, h.Unrelated) }
	return slices.ContainsFunc(trailer.Values(ReplaceHistory, message), namesActive)
}

// namesAll reports whether a message's trailers with a key list all names.
func namesAll(key, message string, names []string) bool {
	values := strings.Join(trailer.Values(key, message), ",")
	listed := object.SplitList(values)
	if key == ReplaceObjects { // its names have a space
		listed = nil
		for entry := range strings.SplitSeq(values, ",") {
			listed = append(listed, strings.Join(strings.Fields(entry), " "))
		}
	}
	if key == ReplaceMounts { // a service may also be named as in its Compose file
		for _, entry := range slices.Clone(listed) {
			project, service, _ := strings.Cut(entry, "/")
			listed = append(listed, composeview.ObjectName(project)+"/"+composeview.ObjectName(service))
		}
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(listed, name) })
}
