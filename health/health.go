// Package health decides whether a cluster works. The CLI, the web UI, metrics and alerts all show its results.
//
// Each workload, Service, host, volume, backup and node is a subject. A pure function of a snapshot gives its Check,
// and the table rules lists these functions.
// A Monitor follows the store, and repeats only the checks that a change affects. Checks.Report then groups the checks
// that a user may read into findings, one for each root cause.
//
// The same checks give the verdict on a commit. Expect records what it affects, and a Comparison finds what got worse.
//
// The package writes nothing. Its texts never contain a container's output or a Secret's value.
package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// State is the health of a subject, or of the whole cluster.
type State string

// The states, from best to worst.
const (
	Healthy     State = "Healthy"
	Suspended   State = "Suspended"   // stopped on purpose: scaled to zero, paused, suspended or cordoned
	Progressing State = "Progressing" // starting or rolling out, and nothing has gone wrong
	Degraded    State = "Degraded"    // partly failing, or about to fail
	Down        State = "Down"
)

// States lists the states from best to worst.
func States() []State { return []State{Healthy, Suspended, Progressing, Degraded, Down} }

// IsFailing reports whether the state is Degraded or Down.
func (s State) IsFailing() bool { return s == Degraded || s == Down }

// Compare orders states from best to worst. The empty state counts as Healthy.
func (s State) Compare(other State) int { return cmp.Compare(s.rank(), other.rank()) }

func (s State) rank() int { return slices.Index([]State{Suspended, Progressing, Degraded, Down}, s) }

// Ref identifies an object, or one part of it. To see a Ref, a user needs permission to list its kind in its namespace.
type Ref struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
	Host      string `json:"host,omitempty"` // one host name of an Ingress or a route
	Part      string `json:"part,omitempty"` // such as the repository of a Cluster, or the certificate of a host
}

// RefOf returns the Ref of an object.
func RefOf(obj object.Object) Ref {
	return Ref{Kind: object.KindOf(obj).Kind, Namespace: obj.GetNamespace(), Name: obj.GetName()}
}

// String returns a short name, such as "Deployment shop/web", "shop.example.com" or "repository".
func (r Ref) String() string {
	switch {
	case r.Host != "" && r.Part != "":
		return r.Part + " of " + r.Host
	case r.Host != "":
		return r.Host
	case r.Part == partConnections, r.Part == partRecords:
		return r.Part + " of " + Ref{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name}.String()
	case r.Part != "":
		return r.Part
	case r.Namespace != "":
		return r.Kind + " " + r.Namespace + "/" + r.Name
	}
	return r.Kind + " " + r.Name
}

// Compare orders Refs by namespace, kind and name.
func (r Ref) Compare(other Ref) int {
	return cmp.Or(
		cmp.Compare(r.Namespace, other.Namespace),
		cmp.Compare(r.Kind, other.Kind),
		cmp.Compare(r.Name, other.Name),
		cmp.Compare(r.Host, other.Host),
		cmp.Compare(r.Part, other.Part),
	)
}

// Step is one fact on the way from a symptom to its cause.
type Step struct {
	Ref
	// Text states the fact, such as "Pod db-0 is Pending". It reveals nothing that a reader of Ref could not see.
	Text    string `json:"text"`
	Commit  string `json:"commit,omitempty"`  // the abbreviated commit that caused the fact, if that is known
	Command string `json:"command,omitempty"` // the command that shows more, or says how to fix it
	Log     *Log   `json:"log,omitempty"`     // the log that explains the fact
}

// Log identifies the log of a container.
type Log struct {
	Namespace string `json:"namespace"`
	Pod       string `json:"pod"`
	Container string `json:"container,omitempty"`
	Previous  bool   `json:"previous,omitempty"` // the log from before the container's last restart
}

// Check is the health of one subject.
type Check struct {
	Subject Ref       `json:"subject"`
	State   State     `json:"state"`
	Reason  string    `json:"reason,omitempty"` // a stable code, such as CrashLooping
	Since   time.Time `json:"since,omitzero"`
	// Advisory marks a problem that makes no workload fail yet, such as a certificate that is about to expire.
	Advisory bool `json:"advisory,omitempty"`
	// RecoveredAt is when the subject began to work again, if State only waits for that to last.
	RecoveredAt time.Time `json:"recoveredAt,omitzero"`
	// Steps lead from the subject to the cause. The first one is about the subject itself.
	Steps []Step `json:"steps,omitempty"`
	// DependsOn lists the subjects whose problems would explain this one. The first that has a problem is the cause.
	DependsOn []Ref `json:"dependsOn,omitempty"`
	// ComposeName is the subject's name in its Compose project, such as "service shop/web". Subjects may share it.
	ComposeName string `json:"composeName,omitempty"`
	// Claims lists the claims whose data is on a node that is down.
	Claims []RecoveryPoint `json:"claims,omitempty"`
	// Ports lists the ports of a Service that have the problem. It is empty if the problem is not about ports.
	Ports []int32 `json:"-"`
}

// Report is the health of everything that one user may read. It is the output of `mainstay health -o json`.
type Report struct {
	Cluster string    `json:"cluster"`
	State   State     `json:"state"` // the worst state of the findings; never Suspended
	Since   time.Time `json:"since"`
	Cause   string    `json:"cause,omitempty"`   // the cause of the first finding
	Command string    `json:"command,omitempty"` // the command of the first finding
	// Findings lists everything that is not Healthy, the worst first.
	Findings []Finding `json:"findings"`

	// The API sets the remaining fields, which say how far a report can be trusted.
	Stale      bool     `json:"stale,omitempty"`      // no quorum has confirmed the state of the server that responded
	Namespaces []string `json:"namespaces,omitempty"` // if set, the report covers no other namespace
	Hidden     []string `json:"hidden,omitempty"`     // the resources that the user may not list
	// RecoveryPoints says how much each claim would lose with its volume, the worst first. A watch omits it.
	RecoveryPoints []RecoveryPoint `json:"recoveryPoints,omitempty"`
}

// Finding is one root cause, with everything that it affects.
type Finding struct {
	ID       string    `json:"id"`     // depends only on Root
	Root     Ref       `json:"root"`   // the subject in which the problem begins
	State    State     `json:"state"`  // the worst state of the affected subjects
	Reason   string    `json:"reason"` // the reason of the root's Check
	Since    time.Time `json:"since"`
	Advisory bool      `json:"advisory,omitempty"` // all of its checks are advisory
	Cause    string    `json:"cause"`              // Data, and then Steps as one sentence
	Data     string    `json:"data,omitempty"`     // the claims on a node that is down, and how to give them up
	Command  string    `json:"command,omitempty"`  // the next command to run
	Commit   string    `json:"commit,omitempty"`
	Log      *Log      `json:"log,omitempty"`
	Steps    []Step    `json:"steps"`    // from the symptom that users notice to the root cause
	Affected []Ref     `json:"affected"` // the subjects with this root cause, including Root; sorted
	// ComposeNames has the ComposeName of each affected subject that has one, by the String of its Ref.
	ComposeNames map[string]string `json:"composeNames,omitempty"`
	// RecoveredAt is that of the root's Check.
	RecoveredAt time.Time `json:"recoveredAt,omitzero"`
}

// NameOf returns the name by which users know an affected subject.
func (f *Finding) NameOf(subject Ref) string {
	return cmp.Or(f.ComposeNames[subject.String()], subject.String())
}

// Filter reports whether a user may see a Ref. A nil Filter allows everything.
type Filter func(Ref) bool

func (f Filter) allows(r Ref) bool { return f == nil || f(r) }

// The kinds that have special rules.
const (
	kindBackup    = "Backup"
	kindBuild     = "Build"
	kindBudget    = "PodDisruptionBudget"
	kindVolume    = "PersistentVolume"
	kindClaim     = "PersistentVolumeClaim"
	kindCluster   = "Cluster"
	kindConfigMap = "ConfigMap"
	kindDaemonSet = "DaemonSet"
	kindEvent     = "Event"
	kindJob       = "Job"
	kindNode      = "Node"
	kindNodePool  = "NodePool"
	kindPod       = "Pod"
	kindPolicy    = "NetworkPolicy"
	kindSecret    = "Secret"
	kindServer    = "Server"
	kindService   = "Service"
	kindSource    = "Source"
	kindUserToken = "UserToken"
	kindTask      = "VolumeTask"
)
