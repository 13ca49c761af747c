package metricsapi

import (
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// largeCluster is the number of Pods above which the history is sampled less often. A sample visits every Pod.
	largeCluster = 10_000
	// largeClusterInterval still gives each point of the history two samples.
	largeClusterInterval = 30 * time.Second
)

// recorder keeps the last hour. The zero value is ready to use. Safe for concurrent use.
type recorder struct {
	mu      sync.Mutex
	history usage.History                  // guarded by mu
	traffic map[usage.Subject]usage.Values // requests and errors since the last sample; guarded by mu

	sampledAt time.Time // when there last were reports to sample; belongs to sampleIfDue
	prunedAt  time.Time // belongs to sampleIfDue
}

func (r *recorder) addTraffic(all []usage.Traffic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.traffic == nil {
		r.traffic = map[usage.Subject]usage.Values{}
	}
	for _, t := range all {
		sum := r.traffic[t.Subject]
		r.traffic[t.Subject] = usage.Values{sum[0] + float32(t.Requests), sum[1] + float32(t.Errors)}
	}
}

func (r *recorder) series(subject usage.Subject, now time.Time) usage.Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.Series(subject, now)
}

// sampleIfDue adds the newest reports to the history at regular intervals, starting as soon as there is one. Calls must
// not overlap.
func (r *recorder) sampleIfDue(view state.Reader, table *usage.Table, now time.Time) {
	if now.Sub(r.prunedAt) >= usage.Step {
		r.prunedAt = now
		r.prune(view, now)
	}
	interval := usage.ReportInterval
	if state.Len[*corev1.Pod](view) > largeCluster {
		interval = largeClusterInterval
	}
	elapsed := now.Sub(r.sampledAt)
	if elapsed < interval-relayInterval/2 { // calls are relayInterval apart, but not exactly
		return
	}
	if reports, _, _ := table.Since(0); len(reports) > 0 {
		r.sampledAt = now
		if elapsed > 2*interval { // there were no reports before
			elapsed = usage.ReportInterval
		}
		r.record(sumAmounts(view, reports), elapsed, now)
	}
}

// record adds a sample for each measured subject, and for each host.
func (r *recorder) record(amounts map[usage.Subject]usage.Values, elapsed time.Duration, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for subject, amount := range amounts {
		r.history.Add(subject, amount, now)
	}
	seconds := float32(elapsed.Seconds())
	for host, count := range r.traffic {
		r.history.Add(host, usage.Values{count[0] / seconds, count[1] / seconds}, now)
		r.traffic[host] = usage.Values{} // reports omit idle hosts
	}
}

// prune forgets the subjects that are gone.
func (r *recorder) prune(view state.Reader, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for host, count := range r.traffic {
		wasUsed := slices.ContainsFunc(r.history.Series(host, now).Requests, func(n float32) bool { return n > 0 })
		if count == (usage.Values{}) && !wasUsed { // its object may no longer declare it
			delete(r.traffic, host)
		}
	}
	kinds := map[string]object.Kind{}
	for _, kind := range object.Kinds() {
		kinds[kind.Kind] = kind
	}
	r.history.Prune(now, func(s usage.Subject) bool {
		_, exists := state.GetKind(view, kinds[s.Kind], state.Key{Namespace: s.Namespace, Name: s.Name})
		if !exists {
			delete(r.traffic, s)
		}
		_, isActive := r.traffic[s]
		return !exists || s.Host != "" && !isActive
	})
}

// sumAmounts returns the CPU and memory of each node and top-level workload. A report counts only for the Pods that are
// bound to its node.
func sumAmounts(view state.Reader, reports []*usage.Report) map[usage.Subject]usage.Values {
	sums := map[usage.Subject]usage.Values{}
	add := func(subject usage.Subject, used usage.Amount) {
		sum := sums[subject]
		sums[subject] = usage.Values{sum[0] + float32(used.Millicores), sum[1] + float32(used.Memory)}
	}
	workloads := workloadCache{}
	for _, report := range reports {
		if report.Total != nil {
			add(usage.Subject{Kind: "Node", Name: report.Node}, *report.Total)
		}
		for pod := range state.ListBy(view, tables.PodsByNode, report.Node) {
			if podstatus.PodFinished(pod) {
				continue
			}
			for _, c := range report.Pod(string(pod.UID)) {
				add(workloads.of(view, pod), c.Amount)
			}
		}
	}
	return sums
}

// workloadCache holds top-level workloads by the UID of a Pod's controller.
type workloadCache map[types.UID]usage.Subject

// of returns the top-level workload of a Pod, or the Pod itself if it has none.
func (c workloadCache) of(view state.Reader, pod *corev1.Pod) usage.Subject {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner != nil {
		if subject, ok := c[owner.UID]; ok {
			return subject
		}
		if _, top := tables.Owners(view, pod); top != nil {
			c[owner.UID] = usage.Subject{Kind: object.KindOf(top).Kind, Namespace: pod.Namespace, Name: top.GetName()}
			return c[owner.UID]
		}
	}
	return usage.Subject{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name}
}
