package overview

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/state"
)

// Author says who made a commit, and why. Only users who may list Revisions see it.
type Author struct {
	Name    string    `json:"name"`
	Subject string    `json:"subject"`
	Time    time.Time `json:"time"`
}

// blame sets the commits of a manifest's lines from the recorded plans, and returns their authors. It goes back in time
// until the object was created or a record is incomplete. Older lines get no commit: only Git knows theirs.
func blame(o *Objects, doc *document, kind object.Kind, source *object.Source) map[string]Author {
	authors := map[string]Author{}
	for i, r := range appliedSince(o.View, source.Spec.Commit) {
		entry, complete := entryOf(o, r.Plan, kind, source)
		if entry != nil {
			doc.attribute(entry.Object, r.Revision.Name)
			if seen, ok := get[*object.Revision](o, "", r.Revision.Name); ok {
				authors[seen.Name] = Author{seen.Spec.Author, seen.Spec.Subject, seen.Spec.CommitTime.Time}
			}
		}
		lacksLastChange := entry == nil && i == 0
		isCreation := entry != nil && entry.Object.Action == plan.Create
		if !complete || lacksLastChange || isCreation {
			break
		}
	}
	return authors
}

// appliedSince returns the commit that last changed an object, and the commits that were applied before it, newest
// first. It skips the commits that a rollback has undone, and ends where the branch went back to an earlier commit.
func appliedSince(view *state.Snapshot, newest string) (applied []record) {
	all := recordsByAge(view)
	start := slices.IndexFunc(all, func(r record) bool { return r.Revision.Spec.Commit == newest })
	if start < 0 {
		return nil
	}
	undoneUntil, before := map[string]string{}, all[start].sequence() // by submodule
	for _, r := range all[start:] {
		repository := r.Revision.Spec.Submodule
		if status := &r.Revision.Status; status.RolledBack && undoneUntil[repository] == "" {
			undoneUntil[repository] = status.Fallback
		}
		fallback := undoneUntil[repository]
		if fallback != "" && fallback != r.Revision.Name {
			continue
		}
		if fallback == "" && hasReturned(all, r, before) {
			break
		}
		undoneUntil[repository], before = "", r.sequence()
		applied = append(applied, r)
	}
	return applied
}

// recordsByAge returns the records of the commits that have been applied, newest first.
func recordsByAge(view *state.Snapshot) (all []record) {
	for revision := range state.List[*object.Revision](view, "") {
		if revision.Status.ActivatedAt != nil && !revision.IsRejectedOrHeld() {
			recorded, _ := state.Get[*object.RevisionPlan](view, state.KeyOf(revision))
			all = append(all, record{revision, recorded})
		}
	}
	slices.SortStableFunc(all, func(a, b record) int { return cmp.Compare(b.sequence(), a.sequence()) })
	return all
}

// sequence returns when the commit was planned. A rollback gives only the Revision a new number.
func (r record) sequence() int64 {
	if r.Plan != nil {
		return r.Plan.Spec.Sequence
	}
	return r.Revision.Spec.Sequence
}

// hasReturned reports whether a commit of a record's repository became active again, without a plan, between that
// record and a sequence number.
func hasReturned(all []record, after record, before int64) bool {
	return slices.ContainsFunc(all, func(r record) bool {
		n, isOwn := r.Revision.Spec.Sequence, r.Revision.Spec.Submodule == after.Revision.Spec.Submodule
		isBetween := after.sequence() < n && n < before
		return isOwn && isBetween && n != r.sequence()
	})
}

// entryOf returns what a plan did to an object, or nil. complete is false if the record may have omitted some of that.
func entryOf(
	o *Objects, recorded *object.RevisionPlan, kind object.Kind, source *object.Source,
) (entry *effect.Entry, complete bool) {
	if recorded == nil {
		return nil, false
	}
	text := recorded.Spec.Objects
	if !bytes.Contains(text, []byte(`"`+source.Spec.Name+`"`)) && !bytes.Contains(text, []byte(`"leftOut"`)) {
		return nil, true // most plans need not be decoded
	}
	var parts []effect.Section
	complete = json.Unmarshal(text, &parts) == nil
	own := effect.Scope{Group: kind.Group, Resource: kind.Resource, Namespace: source.Namespace}
	for _, p := range parts {
		if p.Omitted > 0 && (p.Scope == own || p.Resource == "*" && o.Allows("list", "*", "*", "")) {
			complete = false
		}
		for _, e := range p.Entries {
			if p.Scope == own && e.Object != nil && e.Object.Name == source.Spec.Name {
				return &e, e.More == 0
			}
		}
	}
	return nil, complete
}

// attribute gives a commit the lines that it changed, unless a later commit has them.
func (d *document) attribute(change *plan.ObjectChange, commit string) {
	fields := change.Fields
	if change.Action == plan.Create {
		fields = []fielddiff.Change{{Path: "", New: "{}"}}
	}
	for _, f := range fields {
		if f.New == "" || strings.HasPrefix(f.New, fielddiff.OrderPrefix) { // only the order of a list has changed
			continue
		}
		lines := d.linesOf(f.Path)
		for i := range lines {
			lines[i].Commit = cmp.Or(lines[i].Commit, commit)
		}
	}
}
