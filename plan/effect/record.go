package effect

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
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
	pods, claims := object.KindFor[*corev1.Pod](), object.KindFor[*corev1.PersistentVolumeClaim]()
	for _, c := range report.Images {
		scope := scopeOf(object.KindFor[*object.ImageBuild](), c.Namespace)
		r.add(scope, func() Entry { return Entry{Image: c.Text()} })
	}
	for _, w := range report.Pods.Workloads {
		kind, known := object.ByName(w.Kind)
		if !known {
			kind = pods // an unknown kind, named only in the Pods' owner references
		}
		more := max(0, len(w.Nodes)-maxNodes)
		w.Nodes = w.Nodes[:len(w.Nodes)-more]
		r.add(scopeOf(kind, w.Namespace), func() Entry { return Entry{Workload: &w, More: more} })
	}
	for _, p := range report.Pods.Preempted {
		r.warn(scopeOf(pods, p.Namespace), "Pod %s/%s is preempted on node %s", p.Namespace, p.Pod, p.Node)
	}
	for _, o := range report.Pods.Outages() {
		r.warn(scopeOf(object.KindFor[*corev1.Service](), o.Namespace), "%s loses its last %s", o.Title, o.Noun)
	}
	for _, left := range report.HostPaths {
		r.warn(scopeOf(pods, composeview.ObjectName(left.Project)), "%s", left)
	}
	for _, v := range report.Volumes {
		entry := Entry{Warning: v.Warning(), Destructive: v.Deleted}
		r.add(scopeOf(claims, v.Namespace), func() Entry { return entry })
	}
	for _, pending := range report.PendingDeletions {
		r.warn(wildcardScope, "The data of %s", pending)
	}
	for i := range report.Transfers {
		r.addTransfer(&report.Transfers[i], claims)
	}
	for _, claim := range report.Oversized {
		r.warn(wildcardScope, "Claim %s", claim)
	}
	if reason := report.Pods.Unfinished; reason != "" {
		r.warn(wildcardScope, "%s", reason)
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

func (r *recorder) warn(scope Scope, format string, args ...any) {
	r.add(scope, func() Entry { return Entry{Warning: fmt.Sprintf(format, args...)} })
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
