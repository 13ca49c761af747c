package verdict

import (
	"iter"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// Facts describes one moment of a cluster, and decides nothing. Decide asks only for what can matter, because most
// answers read many Pods.
type Facts interface {
	// Pending yields what has yet to take effect. Each list matters only if the earlier ones have nothing left.
	Pending() iter.Seq[[]Fact]
	// Problems returns what is wrong with the Services, hosts, connections and claims that the commit affects.
	Problems() []Fact
	// Exits returns the containers of the affected workloads that have exited since they were created.
	Exits() []Fact
	// Responses returns the new Pods that fail on requests, or that will get their first ones soon.
	Responses() []Fact

	// Deadline returns how long an object may make no progress.
	Deadline(object.Object) time.Duration
	// Trace says whether an object is failing, and where that begins.
	Trace(object.Object) Trace
	// Circumstances returns what else may explain a failure.
	Circumstances(Fact) Circumstances
	// Reversals returns the workloads whose Pods a rollback would replace.
	Reversals() []Reversal
}

// Basis is how a fact is known. Every fact must state one: without it, a fact counts as a guess.
type Basis int

const (
	Observed Basis = iota + 1 // the cluster has seen it: a status, an exit, a probe, a socket or a response
	Derived                   // it follows from declarations, such as a selector or a policy
	Guessed                   // it is only likely, so it never fails a commit
)

// State is what a fact says about its subject.
type State int

const (
	Unfinished State = iota // it has yet to take effect
	Held                    // it waits for another workload, or for a backup
	Opening                 // its Pods are Ready, but have not opened their ports yet
	Impaired                // it does not work, which something else may cause
	Broken                  // it does not work, and waiting would not help
	Stalled                 // it has missed its deadline
)

// Fact is one thing that keeps a commit from converging, or may do so.
type Fact struct {
	Object  object.Object  // nil if nothing can be blamed, as while an object is being created
	Subject object.Subject // set if the commit is known to affect it; it may be a part of Object
	State   State
	Basis   Basis

	// IsRequested means that the commit has asked for it, as for a drain or a restore. So it counts even if Object is
	// down for another reason.
	IsRequested bool

	// Text names the object, and says what is wrong with it. Decide never calls it.
	Text func() string
	// Progress returns when the object last advanced. It is nil if the commit enforces no deadline for it.
	Progress func(now time.Time) time.Time

	Pod       *corev1.Pod // set along with Exit or Responses
	Exit      *Exit       // set in the results of Facts.Exits
	Responses *Responses  // set in the results of Facts.Responses
}

func (f Fact) hasFailed() bool { return f.State == Broken || f.State == Stalled }

func (f Fact) isGuess() bool { return f.Basis != Observed && f.Basis != Derived }

// Exit is the last exit of a container.
type Exit struct {
	Code     int32
	Restarts int32
	IsFinal  bool // the container is not restarted
	IsKilled bool // it was ended from outside, as by `docker stop`
	IsNew    bool // the workload did not work before the commit, or did not exist
	IsDown   bool // the workload is failing, and not because of its node

	CouldStartAt time.Time // since when the Pod's containers could run
	StartedAt    time.Time // when the run that has exited began
	EndedAt      time.Time // when it ended
	RunningSince time.Time // when the next run began; zero if none runs

	Neighbors Neighbors
}

// Responses is what nodes have seen of a Pod.
type Responses struct {
	Failure      *responses.Failure // nil if the Pod has yet to get enough requests
	WorkingSince time.Time          // when it became Ready, or later opened a port; zero if it is not Ready
	// IsUntried means that the Pod gets no requests yet, or only since a few seconds, however long it has been Ready.
	IsUntried bool
	// HasFailedCommit means that the Pod was failing when the commit failed, and that no node has seen it recover.
	HasFailedCommit bool

	Neighbors Neighbors
}

// Neighbors describes the other workloads that a Pod may need.
type Neighbors struct {
	LastStart    time.Time // when the last of them became ready, opened a port, or finished as a Job
	OpeningUntil time.Time // until when one that has no probe may still open its first port
	AreUnready   bool      // one of them lacks Pods, and is not crashing because of this commit
}

// Trace is where the failure of an object begins.
type Trace struct {
	IsFailing  bool
	AtNode     bool     // it begins at a node
	NodeIsDown bool     // and that node is down
	LacksRoom  bool     // a Pod cannot be scheduled, which any change may cause
	Namespaces []string // of the object, and of what it depends on
}

// Circumstances is what else may explain a failure, or keep a rollback from repairing it.
type Circumstances struct {
	IsUnchanged  bool   // nothing in the object's namespace has changed since the last good revision
	Irreversible string // why a rollback would not help, or ""
	// Nodes has an entry for each Pod or volume that does not work: the conditions of the nodes that it may wait for.
	Nodes [][]NodeCondition
}

// NodeCondition is a condition that keeps a node from running Pods, or once did.
type NodeCondition struct {
	Node    string
	Type    corev1.NodeConditionType
	IsOver  bool
	EndedAt time.Time
}

// Reversal is a workload whose template a rollback would change. Volumes that are declared shared do not count.
type Reversal struct {
	Workload object.Object
	Name     wording.Ref
	// Upgraded names the volumes on which the old image would start, and to which a newer one may have written.
	Upgraded     string
	HowToShare   string // how to declare a volume shared; "" if it has no volume that can be
	OldServes    bool   // all of its old Pods are still ready, so a rollback starts none
	CanWrite     bool   // to a volume or host path
	HasNewImage  bool
	IsStarting   bool // a new Pod is alive, has never crashed, and has not been healthy yet
	HasConnected bool // such a Pod has connected to something, which may be a database
	Works        bool // with new Pods
	Serves       bool // it listens on a port, or did before the commit
	StopsFirst   bool // its last Pod may stop before another one is available
	WasDown      bool // its old version did not work either
}
