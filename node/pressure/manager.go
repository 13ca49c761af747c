// Package pressure reports that a node is low on something, frees what it can, and evicts or moves Pods. Package
// eviction makes the decisions. Start at Manager.
package pressure

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Runtime is what the Manager needs of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.Host
	Pods(ctx context.Context) ([]runtime.Pod, error)
	ContainerUsage(ctx context.Context, id string) (usage.Sample, error)
	DiskUse(ctx context.Context, p *corev1.Pod) (runtime.DiskUse, error)
	RemoveContainer(ctx context.Context, id string) error
	RemoveEmptyDirs(ctx context.Context, p *corev1.Pod) error
}

// Reclaim has what can be given up before a Pod.
type Reclaim struct {
	Builds       *build.Runner       // may be nil
	DeletedLogs  *logarchive.Archive // may be nil
	RemoveImages func(context.Context) error
}

// Manager acts on shortages. Disk pressure has a loop of its own, because measuring and cleaning a disk can take
// minutes, and a shortage of memory cannot wait that long. It is safe for concurrent use.
type Manager struct {
	*hook.Node
	rt        Runtime
	settings  eviction.Settings
	reclaim   Reclaim
	admission admissionGate
	moves     moveRequests
	evictions *prometheus.CounterVec // by signal

	memoryLow     wakeup.Signal // or process IDs are
	diskFilling   wakeup.Signal
	hasLimitedPod wakeup.Signal // a Pod with a limit on its disk usage may have come
	evicting      chan struct{} // capacity 1: full while a Pod is being evicted

	mu        sync.Mutex
	state     pressureState        // guarded by mu
	available runtime.Availability // guarded by mu
}

// New returns a Manager that does nothing until its Feature is attached.
func New(node *hook.Node, rt Runtime, settings eviction.Settings, reclaim Reclaim) *Manager {
	evictions := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mainstay_node_evictions_total",
		Help: "Pods evicted because of node pressure, by eviction signal.",
	}, []string{"signal"})
	for _, signal := range eviction.Signals() { // so that an alert on an increase sees the first eviction
		evictions.WithLabelValues(string(signal))
	}
	if node.Metrics != nil {
		node.Metrics.MustRegister(evictions)
	}
	return &Manager{
		Node:          node,
		rt:            rt,
		settings:      settings,
		reclaim:       reclaim,
		evictions:     evictions,
		memoryLow:     wakeup.New(),
		diskFilling:   wakeup.New(),
		hasLimitedPod: wakeup.New(),
		evicting:      make(chan struct{}, 1),
		state:         pressureState{Monitor: eviction.Monitor{Settings: settings}},
	}
}

// Feature attaches the Manager to its agent.
func (m *Manager) Feature() hook.Feature {
	return hook.Feature{
		Tasks:    []hook.Task{m.runMemoryEviction, m.runDiskEviction, m.enforceLocalStorageLimits},
		Servers:  hook.Servers{Response: m.findLimitedPods},
		Observer: hook.Observer{Measured: m.observe},
		Steps: hook.Steps{Admit: func(pod *corev1.Pod) (reason, message string) {
			return "NodeUnderPressure", m.admission.blockReason(pod)
		}},
		NodeStatus: m.addConditions,
		PodStatus:  []hook.PodStatus{{Condition: podstatus.MoveRequested, Add: m.moves.addCondition}},
	}
}

// observe records a measurement, and wakes the loops and the Pods that must act on it.
func (m *Manager) observe(available runtime.Availability) {
	m.mu.Lock()
	s, now := &m.state, time.Now()
	m.available = available
	s.observe(available, now)
	if slices.ContainsFunc(s.Actionable(), isMemoryOrPIDShortage) {
		m.memoryLow.Send()
	}
	if m.settings.NeedsCleanup(available) {
		m.diskFilling.Send()
	}
	opened := m.admission.open(func(e recentEviction) bool {
		return e.shortage.HasRoomFor(e.freed, available) || s.pressureMessage(e.shortage.Signal.Condition(), now) == ""
	})
	withdrawn := m.moves.withdraw(s.HasEnded)
	m.mu.Unlock()
	if opened || withdrawn {
		for _, pod := range m.Pods() {
			m.Sync(pod.UID)
		}
	}
}

func (m *Manager) addConditions(s *corev1.NodeStatus) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Conditions = append(s.Conditions, m.state.conditions(m.available, time.Now())...)
}

// HasDiskPressure reports whether the node has the condition DiskPressure.
func (m *Manager) HasDiskPressure() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.pressureMessage(corev1.NodeDiskPressure, time.Now()) != ""
}
