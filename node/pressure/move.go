package pressure

import (
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/hook"
)

// moveRequests holds the Pods that the node has asked the servers to move. Only they know whether another node can take
// a Pod. The zero value is empty. It is safe for concurrent use.
type moveRequests struct {
	mu   sync.Mutex
	pods map[types.UID]eviction.Shortage // guarded by mu
}

// add requests a move, and forgets the Pods that are no longer among the candidates.
func (m *moveRequests) add(pod types.UID, shortage eviction.Shortage, candidates []eviction.Candidate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	pods := map[types.UID]eviction.Shortage{pod: shortage}
	for _, c := range candidates {
		if earlier, ok := m.pods[c.Pod.UID]; ok {
			pods[c.Pod.UID] = earlier
		}
	}
	m.pods = pods
}

// reason returns why a Pod should move, or "" if it need not.
func (m *moveRequests) reason(pod types.UID) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if shortage, ok := m.pods[pod]; ok {
		return shortage.Describe()
	}
	return ""
}

func (m *moveRequests) addCondition(p *hook.PodState, s *hook.Status) {
	if why := m.reason(p.Pod.UID); why != "" {
		s.AddCondition(p, corev1.PodCondition{
			Type:    podstatus.MoveRequested,
			Status:  corev1.ConditionTrue,
			Reason:  "NodePressure",
			Message: why,
		})
	}
}

// withdraw removes the requests whose shortage has ended, and reports whether there were any.
func (m *moveRequests) withdraw(hasEnded func(corev1.NodeConditionType) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := len(m.pods)
	maps.DeleteFunc(m.pods, func(_ types.UID, s eviction.Shortage) bool { return hasEnded(s.Signal.Condition()) })
	return len(m.pods) < before
}

// requestMove asks the servers to move one more Pod, unless one is leaving. A Pod that has stayed despite a request
// cannot move, so it does not count as help. The result is false if no further move would help.
func (m *Manager) requestMove(shortage eviction.Shortage, candidates []eviction.Candidate) bool {
	requests := &m.moves
	isLeaving := func(pod hook.Pod) bool {
		return requests.reason(pod.UID) != "" && pod.DeletionTimestamp != nil
	}
	if slices.ContainsFunc(m.Pods(), isLeaving) {
		return true
	}
	hasStayed := func(c eviction.Candidate) bool { return requests.reason(c.Pod.UID) != "" }
	decision, ok := m.settings.ChoosePod(shortage, slices.DeleteFunc(slices.Clone(candidates), hasStayed))
	if !ok {
		return false
	}
	requests.add(decision.Pod.UID, shortage, candidates)
	m.Sync(decision.Pod.UID)
	return true
}
