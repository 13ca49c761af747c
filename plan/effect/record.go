package effect

import (
	"cmp"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// The limits of a record. Each Section has its own limits, so what one Section omits reveals nothing about the others.
const (
	maxPartEntries = 1000
	maxPartBytes   = 256 << 10
	maxRecordBytes = 1 << 20 // also limits the time: about 4 000 changed objects are compared
	maxNodes       = 20      // nodes per workload
)

// Scope identifies one resource in one namespace. This is the unit for which RBAC grants permission to list.
type Scope struct {
	Group     string `json:"group,omitempty"`
	Resource  string `json:"resource"`
	Namespace string `json:"namespace,omitempty"`
}

// wildcardScope is the Scope of entries that may be about any object.
var wildcardScope = Scope{Group: "*", Resource: "*"}

func scopeOf(kind object.Kind, namespace string) Scope {
	return Scope{Group: kind.Group, Resource: kind.Resource, Namespace: namespace}
}

func scopeFor[T object.Object](namespace string) Scope {
	return scopeOf(object.KindFor[T](), namespace)
}

// Section holds a record's entries for one Scope. A record is a JSON list of Sections that describes a commit's
// changes.
type Section struct {
	Scope
	Entries []Entry `json:"entries,omitempty"`
	Omitted int     `json:"leftOut,omitempty"` // entries that did not fit
}

// Entry is an object, a workload, a built image or a warning.
type Entry struct {
	Object      *plan.ObjectChange `json:"object,omitempty"`
	Workload    *Workload          `json:"workload,omitempty"`
	Image       string             `json:"image,omitempty"` // see ImageChange.Text
	Warning     string             `json:"warning,omitempty"`
	Destructive bool               `json:"grave,omitempty"` // the warning is about data that is deleted
	More        int                `json:"more,omitempty"`  // fields or nodes that did not fit
}

// RecordObjects returns a record of the object changes that Describe lists. live must still hold the Secrets from
// before the plan.
func RecordObjects(p *plan.Plan, live state.Reader) []byte {
	var r recorder
	for _, c := range p.Storables(live) {
		r.add(scopeOf(c.Kind, c.Namespace), func() (entry Entry) {
			entry.Object, entry.More = c.Describe()
			return entry
		})
	}
	return r.encode()
}

// Record returns a record of the changes to Pods and volumes in a report. Every entry also reveals something
// about the Pods in its namespace.
func Record(report *Report) []byte {
	var r recorder
	for _, c := range report.Images {
		r.add(scopeFor[*object.ImageBuild](c.Namespace), func() Entry { return Entry{Image: c.Text()} })
	}
	for _, w := range report.Pods.Workloads {
		kind, known := object.ByName(w.Kind)
		if !known {
			kind = object.KindFor[*corev1.Pod]() // an unknown kind, named only in the Pods' owner references
		}
		more := max(0, len(w.Nodes)-maxNodes)
		w.Nodes = w.Nodes[:len(w.Nodes)-more]
		r.add(scopeOf(kind, w.Namespace), func() Entry { return Entry{Workload: &w, More: more} })
	}
	for _, topic := range report.Topics() {
		for _, item := range topic.Items {
			if item.scope != (Scope{}) {
				r.warn(item.scope, cmp.Or(item.summary, item.String()))
			}
		}
	}
	for _, v := range report.Volumes {
		entry := Entry{Warning: v.Warning(), Destructive: v.Deleted}
		r.add(scopeFor[*corev1.PersistentVolumeClaim](v.Namespace), func() Entry { return entry })
	}
	for i := range report.Transfers {
		r.addTransfer(&report.Transfers[i])
	}
	return r.encode()
}

// recorder collects entries by Scope. It computes only the entries that fit.
type recorder struct {
	scopes  []Scope // in the order of their first entries
	entries map[Scope][]func() Entry
}

func (r *recorder) add(scope Scope, entry func() Entry) {
	if r.entries == nil {
		r.entries = map[Scope][]func() Entry{}
	}
	if r.entries[scope] == nil {
		r.scopes = append(r.scopes, scope)
	}
	r.entries[scope] = append(r.entries[scope], entry)
}

func (r *recorder) warn(scope Scope, text string) {
	r.add(scope, func() Entry { return Entry{Warning: text} })
}

// encode writes the smallest Sections first, so that one huge Section does not crowd out the small Sections. The
// entries of Sections that do not fit are counted under wildcardScope, for users who may read everything.
func (r *recorder) encode() []byte {
	slices.SortStableFunc(r.scopes, func(a, b Scope) int { return cmp.Compare(len(r.entries[a]), len(r.entries[b])) })
	record, dropped := []byte("["), 0
	for _, scope := range r.scopes {
		if len(record) > maxRecordBytes {
			dropped += len(r.entries[scope])
			continue
		}
		record = append(append(record, toJSON(partOf(scope, r.entries[scope]))...), ',')
	}
	return append(append(record, toJSON(Section{Scope: wildcardScope, Omitted: dropped})...), ']')
}

func partOf(scope Scope, entries []func() Entry) Section {
	part, size := Section{Scope: scope}, 0
	for _, compute := range entries[:min(len(entries), maxPartEntries)] {
		entry := compute()
		size += len(toJSON(entry))
		if size > maxPartBytes {
			break
		}
		part.Entries = append(part.Entries, entry)
	}
	part.Omitted = len(entries) - len(part.Entries)
	return part
}

func toJSON(value any) []byte {
	text, _ := json.Marshal(value) // entries hold nothing that cannot be encoded
	return text
}
