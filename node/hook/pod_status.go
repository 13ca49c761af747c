package hook

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// PodStatus contributes to the status of each Pod. It has either Add or NewWatcher.
type PodStatus struct {
	// Condition is the one that it owns. The agent does not carry that over from the last status.
	Condition corev1.PodConditionType
	// IsVerbatim keeps the Pod's secret values from being removed. It is for records, which servers parse.
	IsVerbatim bool
	Add        func(*PodState, *Status)
	NewWatcher func() Watcher
}

// Watcher contributes to the status of one Pod, and may remember things about it. Only the Pod's worker calls it.
type Watcher interface {
	AddToStatus(context.Context, *PodState, *Status)
}

// Poller is a Watcher that must also look at its Pod while nothing else happens.
type Poller interface {
	// NextPoll returns the zero time if none is due.
	NextPoll() time.Time
	// Poll reports whether the status may have changed.
	Poll(now time.Time) bool
}

// Status is the next status of a Pod.
type Status struct {
	corev1.PodStatus
	Debug    []corev1.EphemeralContainer
	IsUrgent bool // somebody waits for a change in it
}

// IsReady reports whether the status says that the Pod is Ready.
func (s *Status) IsReady() bool { return podstatus.PodReady(&corev1.Pod{Status: s.PodStatus}) }

// AddRecord adds a true condition that only carries its message.
func (s *Status) AddRecord(condition corev1.PodConditionType, message string) {
	c := corev1.PodCondition{Type: condition, Status: corev1.ConditionTrue, Message: message}
	s.Conditions = append(s.Conditions, c)
}

// AddCondition adds a condition, with the Pod's generation and the time at which it got its status.
func (s *Status) AddCondition(p *PodState, c corev1.PodCondition) {
	c.ObservedGeneration = p.Pod.Generation
	c.LastTransitionTime = metav1.NewTime(p.Now.Truncate(time.Second))
	if last := p.LastCondition(c.Type); last.Status == c.Status {
		c.LastTransitionTime = last.LastTransitionTime
	}
	s.Conditions = append(s.Conditions, c)
}

// PodState is what a worker knows of its Pod. Hooks must neither modify nor keep it.
type PodState struct {
	Pod           *corev1.Pod
	Now           time.Time
	StartTime     time.Time // when the Pod came to this node
	Sandbox       runtime.Sandbox
	Instances     []Instance                // the newest of each container that has one, in the order of the spec
	Config        *nodeproto.ConfigResponse // as last fetched, or nil
	LastStatus    *corev1.PodStatus         // as last reported; initially the server's
	IsAlive       bool                      // an instance is running or paused
	IsTerminating bool
	IsReported    bool // servers accept the Pod's status
}

// LastCondition returns a condition of LastStatus. A missing one is Unknown.
func (p *PodState) LastCondition(condition corev1.PodConditionType) corev1.PodCondition {
	return podstatus.PodCondition(&corev1.Pod{Status: *p.LastStatus}, condition)
}

// Instance is one run of a container.
type Instance struct {
	*runtime.Container
	Spec          *corev1.Container
	RunsInSandbox bool      // it is running or paused, in the current sandbox
	ExitedAt      time.Time // or when that was noticed; it means nothing before the exit
}
