package plan

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/object"
)

// Describe lists what a plan does to declared objects, and which fields change. It leaves out Namespaces that every
// cluster has, unless they are declared.
func Describe(p Plan) []ObjectChange {
	out := []ObjectChange{}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.isDescribed() {
			out = append(out, describeChange(c))
		}
	}
	return out
}

func (c *Change) isDescribed() bool {
	return (c.Source != nil || c.OldSource != nil) && c.Action != Record
}

func describeChange(c *Change) ObjectChange {
	kind, key := c.shown()
	out := ObjectChange{Action: c.Action, Namespace: key.Namespace, Name: key.Name}
	out.APIVersion, out.Kind = kind.ToAPIVersionAndKind()
	source := c.Source
	if source == nil {
		source = c.OldSource
	}
	if source != nil {
		out.Path, out.Line = source.Spec.Path, source.Spec.Line
	}
	if c.Before != nil && c.After != nil {
		out.Fields = Diff(c.Before, c.After)
		out.Resized = c.resized()
	}
	return out
}

// Report describes what a commit would do to a cluster. `mainstay plan` prints it. It never contains a Secret's values.
type Report struct {
	Commit  string         `json:"commit,omitempty"`  // full hash; "" for files that are in no commit
	Subject string         `json:"subject,omitempty"` // first line of the commit's message
	Version uint64         `json:"version"`           // the store version that the plan was computed from
	Counts  Counts         `json:"counts"`
	Objects []ObjectChange `json:"objects"` // ordered by kind, namespace and name; moved ones are only counted
	Pods    PodReport      `json:"pods"`
	Volumes []VolumeChange `json:"volumes,omitempty"` // volumes that lose their claim
	// Unpulled are the images of new Pods that no node has yet.
	Unpulled []string `json:"unpulled,omitempty"`
	// Blocked lists, as namespace/name, the PodDisruptionBudgets that would newly block all evictions.
	Blocked []string `json:"blocked,omitempty"`
	// Oversized are the claims that would get a volume larger than its disk.
	Oversized []Oversized `json:"oversized,omitempty"`
	// Held says why the commit would wait until a person confirms it.
	Held *Hold `json:"held,omitempty"`
	// Problems say why the commit would be rejected. If there are any, everything else is empty.
	Problems []object.Problem `json:"problems,omitempty"`
	Notes    []object.Problem `json:"notes,omitempty"` // warnings, such as a file that is skipped
}

// Counts is how many declared objects a plan creates, changes and so on.
type Counts struct {
	Created   int `json:"created"`
	Changed   int `json:"changed"`
	Replaced  int `json:"replaced"` // declared Pods whose spec changed
	Deleted   int `json:"deleted"`
	Untouched int `json:"untouched"`
	Moved     int `json:"moved"` // untouched objects that are declared in another place than before
	// NotCompared counts existing Secrets. See Desired.NotCompared.
	NotCompared int `json:"notCompared,omitempty"`
}

// ObjectChange is one declared object that a plan writes.
type ObjectChange struct {
	Action     Action        `json:"action"`
	APIVersion string        `json:"apiVersion"`
	Kind       string        `json:"kind"`
	Namespace  string        `json:"namespace,omitempty"`
	Name       string        `json:"name"`
	Path       string        `json:"path,omitempty"` // where it is declared, or was before it is deleted
	Line       int           `json:"line,omitempty"`
	Fields     []FieldChange `json:"fields,omitempty"`  // only for a changed or replaced object
	Resized    bool          `json:"resized,omitempty"` // a Pod gets other cpu or memory in place
}

// FieldChange is one field before and after. Old and New are compact JSON, or "" if the field is absent. If a value may
// not be shown, Concealed stands for it.
type FieldChange struct {
	Path string `json:"path"` // as in spec.containers[name=web].image
	Old  string `json:"old,omitempty"`
	New  string `json:"new,omitempty"`
}

// Concealed replaces a value that may not be shown.
const Concealed = "(hidden)"

// PodReport describes what happens to the Pods until controllers and scheduler have nothing left to do.
type PodReport struct {
	Kept          int        `json:"kept"` // Pods that keep running untouched
	Replaced      int        `json:"replaced"`
	Created       int        `json:"created"`
	Deleted       int        `json:"deleted"`
	Unschedulable int        `json:"unschedulable"`        // replaced and created Pods that fit on no node
	Deserted      []string   `json:"deserted,omitempty"`   // Services, as namespace/name, that lose their last Pod
	Unfinished    string     `json:"unfinished,omitempty"` // why the simulation did not finish; "" if it did
	Workloads     []Workload `json:"workloads"`            // those whose Pods change, by namespace, kind and name
	// Preempted are the Pods that would be stopped to make room for Pods of higher priority.
	Preempted []Preemption `json:"preempted,omitempty"`
}

// Preemption is a Pod that would be pushed off its node.
type Preemption struct {
	Namespace string    `json:"namespace"`
	Pod       string    `json:"pod"`
	Node      string    `json:"node"`
	By        Preemptor `json:"by"`
}

// Preemptor is the workload, or the bare Pod, for which room is made.
type Preemptor struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// Workload describes what happens to the Pods of one workload, or to one bare Pod.
type Workload struct {
	Kind          string          `json:"kind"`
	Namespace     string          `json:"namespace"`
	Name          string          `json:"name"`
	Kept          int             `json:"kept"`
	Replaced      int             `json:"replaced"`
	Created       int             `json:"created"`
	Deleted       int             `json:"deleted"`
	Nodes         []NodeShare     `json:"nodes,omitempty"` // where new Pods would run, ordered by name
	Unschedulable []Unschedulable `json:"unschedulable,omitempty"`
	Gated         int             `json:"gated,omitempty"` // new Pods that have scheduling gates
}

// NodeShare is how many new Pods a node would get.
type NodeShare struct {
	Node string `json:"node"`
	Pods int    `json:"pods"`
}

// Unschedulable is how many new Pods fit on no node for one reason, in the scheduler's words.
type Unschedulable struct {
	Reason string `json:"reason"`
	Pods   int    `json:"pods"`
}

// Empty reports whether the commit would change nothing. Objects that are not compared do not count.
func (r *Report) Empty() bool {
	return len(r.Problems) == 0 && len(r.Objects) == 0 && len(r.Pods.Workloads) == 0 &&
		len(r.Volumes) == 0
}

// OnlySecrets reports whether the commit would change nothing except create or delete Secrets.
func (r *Report) OnlySecrets() bool {
	notSecret := func(c ObjectChange) bool { return c.Kind != "Secret" }
	return len(r.Problems) == 0 && !slices.ContainsFunc(r.Objects, notSecret) && len(r.Pods.Workloads) == 0
}
