// Package effect describes what a commit would do to a cluster's Pods and data, and encodes that for the commit's
// record. Package simulate finds it out. Start at Report.
package effect

import (
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// Report describes what a commit would do to a cluster. `mainstay plan` prints it. It never contains a Secret's values.
type Report struct {
	Commit   string              `json:"commit,omitempty"`  // full hash; "" for files that are in no commit
	Subject  string              `json:"subject,omitempty"` // first line of the commit's message
	Version  uint64              `json:"version"`           // the store version that the plan was computed from
	Counts   plan.Counts         `json:"counts"`
	Declared plan.Declared       `json:"declared,omitzero"` // set if the tree has a Compose service
	Objects  []plan.ObjectChange `json:"objects"`           // ordered by kind, namespace and name; omits moved objects
	Charts   []plan.ChartChange  `json:"charts,omitempty"`
	Images   []plan.ImageChange  `json:"images,omitempty"`
	Pods     PodReport           `json:"pods"`
	Volumes  []plan.VolumeChange `json:"volumes,omitempty"` // volumes that lose their claim
	// PendingDeletions were requested by earlier commits. Those that this commit sets off are in Volumes, too.
	PendingDeletions []plan.PendingDeletion `json:"pendingDeletions,omitempty"`
	// KeptClaims are the claims, as namespace/name, whose deletion the commit cancels.
	KeptClaims []string `json:"keptClaims,omitempty"`
	// Scope is how a trailer names the cluster.
	Scope trailer.Scope `json:"scope,omitzero"`
	// Transfers are the claims that get another volume, or need one in vain, ordered by namespace and name.
	Transfers []Transfer `json:"transfers,omitempty"`
	// Renames are the RenameVolume lines that the commit may lack: new claims look like old ones under other names.
	Renames []string `json:"renames,omitempty"`
	// Stopped is how many running workloads the commit message allows a recovering cluster to stop.
	Stopped int `json:"stopped,omitempty"`
	// UnpulledImages are the images of new Pods that no node has yet.
	UnpulledImages []string `json:"unpulled,omitempty"`
	// BlockedBudgets lists, as namespace/name, the PodDisruptionBudgets that would newly block all evictions.
	BlockedBudgets []string `json:"blocked,omitempty"`
	// Oversized are the claims that would get a volume larger than its disk.
	Oversized []plan.OversizedClaim `json:"oversized,omitempty"`
	// HostPaths lists the Compose projects that move to another node without their host paths.
	HostPaths []LeftHostPaths `json:"hostPaths,omitempty"`
	// Held says why the commit would be held until a user confirms it.
	Held *plan.Hold `json:"held,omitempty"`
	// Problems say why the commit would be rejected. If there are any, everything else is empty.
	Problems []object.Problem `json:"problems,omitempty"`
	Notes    []object.Problem `json:"notes,omitempty"` // warnings, such as a file that is skipped
}

// Empty reports whether the commit would change nothing. Objects that are not compared do not count.
func (r *Report) Empty() bool {
	return len(r.Problems) == 0 && len(r.Objects) == 0 && len(r.Pods.Workloads) == 0 &&
		len(r.Charts) == 0 && len(r.Volumes) == 0 && len(r.Transfers) == 0 && r.Stopped == 0 &&
		len(r.KeptClaims) == 0 && (r.Held == nil || len(r.Held.Unscoped) == 0)
}

// PodReport describes what happens to the Pods until controllers and scheduler have nothing left to do.
type PodReport struct {
	Kept                int        `json:"kept"` // Pods that keep running untouched
	Replaced            int        `json:"replaced"`
	Created             int        `json:"created"`
	Deleted             int        `json:"deleted"`
	Unschedulable       int        `json:"unschedulable"`        // new Pods that would fit on no node
	ServicesWithoutPods []string   `json:"deserted,omitempty"`   // Services that lose their last Pod, as namespace/name
	Unfinished          string     `json:"unfinished,omitempty"` // why the simulation did not finish, or ""
	Workloads           []Workload `json:"workloads"`            // workloads whose Pods change, in sorted order
	// ComposeServices has the Compose service of each of the ServicesWithoutPods that has one.
	ComposeServices map[string]composeview.Part `json:"composeServices,omitempty"`
	// DownHosts lose the Pods for all their requests, and DegradedHosts for some. If a host has no name, or one that
	// may be encrypted, its route stands for it, as in "Ingress shop/web".
	DownHosts     []string `json:"downHosts,omitempty"`
	DegradedHosts []string `json:"degradedHosts,omitempty"`
	// Preempted are the Pods that would be stopped to make room for Pods of higher priority.
	Preempted []Preemption `json:"preempted,omitempty"`
	// Machines are what the node pools would add. The Pods that they take are not unschedulable.
	Machines []AddedMachines `json:"machines,omitempty"`
	// NoNodeProvider is set if Pods would be unschedulable, and pools are declared that no provider serves.
	NoNodeProvider bool `json:"noNodeProvider,omitempty"`
}

// AddedMachines is how many machines a node pool would get.
type AddedMachines struct {
	Pool  string `json:"pool"`
	Added int    `json:"added"`
	Total int    `json:"total"` // with those that it has
	Max   int    `json:"max"`
}

// Preemption is a Pod that would be preempted.
type Preemption struct {
	Namespace string    `json:"namespace"`
	Pod       string    `json:"pod"`
	Node      string    `json:"node"`
	By        Preemptor `json:"by"`
}

// Preemptor is the workload, or the bare Pod, that preempts another Pod.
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
	Nodes         []NodePodCount  `json:"nodes,omitempty"` // where new Pods would run, ordered by name
	Unschedulable []Unschedulable `json:"unschedulable,omitempty"`
	Gated         int             `json:"gated,omitempty"` // new Pods that have scheduling gates
	// Waits says what its new Pods wait for first, as in "waits for Job migrate to succeed".
	Waits string `json:"waits,omitempty"`
	// Gap is set if its last Pod stops before another one is ready, and clients may notice.
	Gap *Gap `json:"gap,omitempty"`
	// Compose is set for the workload of a Compose service.
	Compose *composeview.Part `json:"compose,omitempty"`
}

// NodePodCount is how many new Pods a node would get.
type NodePodCount struct {
	Node string `json:"node"`
	Pods int    `json:"pods"`
}

// Unschedulable counts the new Pods that cannot be scheduled for one reason. Reason is the scheduler's message.
type Unschedulable struct {
	Reason string `json:"reason"`
	Pods   int    `json:"pods"`
}

// AddFiles names the files that cause each build, for a caller that has the commits while the server does not. changed
// returns the paths that differ for an ImageBuild, or nil if it cannot tell.
func (r *Report) AddFiles(changed func(imageBuild state.Key) []string) {
	for i := range r.Images {
		if c := &r.Images[i]; c.FilesChange && !c.Kept {
			c.SetFiles(changed(state.Key{Namespace: c.Namespace, Name: c.ImageBuild}))
		}
	}
}

// Parts is CountParts for a report.
func (r *Report) Parts() []object.PartCount { return plan.CountParts(r.Objects, r.Declared) }

// ObjectPrivilege is a Privilege with the object that gains it.
type ObjectPrivilege struct {
	plan.Privilege
	Object string // such as "Deployment shop/web"
}

// Privileges lists the privileges that the report's objects gain.
func (r *Report) Privileges() (all []ObjectPrivilege) {
	for i := range r.Objects {
		c := &r.Objects[i]
		for _, p := range c.Privileges {
			all = append(all, ObjectPrivilege{p, c.Title()})
		}
	}
	return all
}

// Title names the workload, or its Compose service.
func (w *Workload) Title() string {
	if w.Compose != nil {
		return w.Compose.String()
	}
	return w.Kind + " " + w.Namespace + "/" + w.Name
}
