package sched

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/state"
)

// podInfo is a Pod that is bound to a node of the view, or nominated for it.
type podInfo struct {
	pod          *corev1.Pod
	requirements *podRequirements
	counters     []*domainCounter // the counters that track the Pod
	node         int32
	priority     int32

	present     bool // the Pod is counted on its node and in its counters
	nominated   bool // the Pod is nominated for the node, but not bound yet
	terminating bool
}

func newPodInfo(p *corev1.Pod, req *podRequirements, node int32) *podInfo {
	return &podInfo{
		pod:          p,
		requirements: req,
		node:         node,
		priority:     priorityOf(p),
		terminating:  p.DeletionTimestamp != nil,
	}
}

func priorityOf(p *corev1.Pod) int32 { return ptr.Deref(p.Spec.Priority, 0) }

// topologyCounts holds the counts of Pods by domain that affinity and spreading need. Each counter is created when the
// first Pod needs it, and kept up to date from then on.
type topologyCounts struct {
	nodeSet
	reader state.Reader
	zones  *topology // nodes without a zone label share one extra zone

	topologies        map[string]*topology             // keyed by node label key
	podsByLabel       map[string]map[string][]*podInfo // by label key and value; only keys that selectors use
	counters          map[counterKey]*domainCounter
	counterIndex      selectorIndex[*domainCounter] // the same counters, indexed by selector
	existingTerms     map[existingTermKey]*existingAffinityTerm
	existingTermIndex selectorIndex[*existingAffinityTerm] // the same terms, indexed by selector

	spreadTopologies map[spreadKey]*topology
	services         map[string]*selectorIndex[*corev1.Service] // by namespace
}

func newTopologyCounts(r state.Reader, nodes nodeSet) topologyCounts {
	zoneOf := func(n *corev1.Node) (string, bool) { return n.Labels[corev1.LabelTopologyZone], true }
	return topologyCounts{
		nodeSet:          nodes,
		reader:           r,
		zones:            nodes.newTopology(zoneOf),
		topologies:       map[string]*topology{},
		podsByLabel:      map[string]map[string][]*podInfo{},
		counters:         map[counterKey]*domainCounter{},
		existingTerms:    map[existingTermKey]*existingAffinityTerm{},
		spreadTopologies: map[spreadKey]*topology{},
		services:         map[string]*selectorIndex[*corev1.Service]{},
	}
}

// registerPod adds a Pod to its node and to the indexes. The Pod is not counted until setPresent is called.
func (x *topologyCounts) registerPod(pi *podInfo) {
	n := &x.nodes[pi.node]
	n.pods = append(n.pods, pi)
	for key, byValue := range x.podsByLabel {
		if value, ok := pi.pod.Labels[key]; ok {
			byValue[value] = append(byValue[value], pi)
		}
	}
	for _, counter := range x.counterIndex.candidates(pi.pod.Labels) {
		if selectsPod(x.reader, pi.pod, counter.selectors...) {
			counter.track(pi)
		}
	}
	if pi.requirements.affinity != nil {
		x.indexAffinityTerms(pi)
	}
}

// topology divides the nodes into domains, such as zones.
type topology struct {
	domain     []int32 // the domain of each node; noDomain if the node is in none
	numDomains int     // the number of domains
}

const noDomain = -1

// topologyOf returns the topology in which nodes with the same value of a label form a domain.
func (x *topologyCounts) topologyOf(key string) *topology {
	if x.topologies[key] == nil {
		x.topologies[key] = x.newTopology(func(n *corev1.Node) (string, bool) {
			value, ok := n.Labels[key]
			return value, ok
		})
	}
	return x.topologies[key]
}

func (s *nodeSet) newTopology(domainOf func(*corev1.Node) (name string, ok bool)) *topology {
	t := &topology{domain: make([]int32, len(s.nodes))}
	numbers := map[string]int32{}
	for i := range s.nodes {
		name, ok := domainOf(s.nodes[i].object)
		if !ok {
			t.domain[i] = noDomain
			continue
		}
		if _, known := numbers[name]; !known {
			numbers[name] = int32(len(numbers))
		}
		t.domain[i] = numbers[name]
	}
	t.numDomains = len(numbers)
	return t
}

// countMode says which Pods a counter counts.
type countMode int

const (
	countAll            countMode = iota
	countBound                    // no nominated Pods: they may still go elsewhere
	countNonTerminating           // no terminating Pods
)

// counterKey identifies a counter of the Pods that some selectors select.
type counterKey struct {
	selectors string // the concatenated ids of the selectors
	topology  *topology
	mode      countMode
}

// domainCounter counts Pods by topology domain. It ignores Pods on nodes that are in no domain.
type domainCounter struct {
	*topology
	selectors []*podSelector // nil for the counter of an existingAffinityTerm
	mode      countMode
	counts    []int32 // the number of Pods in each domain
	total     int32   // includes the Pods that mode skips
	minCount  int32   // the lowest of counts
	histogram []int32 // for each count, how many domains have it; this keeps minCount up to date in constant time
}

func newDomainCounter(t *topology, mode countMode) *domainCounter {
	return &domainCounter{
		topology:  t,
		mode:      mode,
		counts:    make([]int32, t.numDomains),
		histogram: []int32{int32(t.numDomains)},
	}
}

// counterFor returns the counter of the Pods that all the selectors select.
func (x *topologyCounts) counterFor(t *topology, mode countMode, selectors ...*podSelector) *domainCounter {
	key := counterKey{topology: t, mode: mode}
	for _, s := range selectors {
		key.selectors += s.id + "&"
	}
	if known := x.counters[key]; known != nil {
		return known
	}
	counter := newDomainCounter(t, mode)
	counter.selectors = selectors
	for _, pi := range x.candidatePods(&selectors[0].pods) {
		if selectsPod(x.reader, pi.pod, selectors...) {
			counter.track(pi)
		}
	}
	x.counters[key] = counter
	x.counterIndex.add(&selectors[0].pods, counter)
	return counter
}

// candidatePods returns the Pods that the selector matches, and possibly others.
func (x *topologyCounts) candidatePods(sel *labelSelector) []*podInfo {
	label, ok := sel.requiredLabel()
	if !ok {
		return x.allPods()
	}
	if x.podsByLabel[label.key] == nil {
		byValue := map[string][]*podInfo{}
		for _, pi := range x.allPods() {
			if value, ok := pi.pod.Labels[label.key]; ok {
				byValue[value] = append(byValue[value], pi)
			}
		}
		x.podsByLabel[label.key] = byValue
	}
	return x.podsByLabel[label.key][label.value]
}

// track makes the counter count a Pod whenever it is present.
func (c *domainCounter) track(pi *podInfo) {
	if c.domain[pi.node] == noDomain {
		return
	}
	pi.counters = append(pi.counters, c)
	if pi.present {
		c.add(pi, 1)
	}
}

// add changes the count of the Pod's domain by delta, which is 1 or -1.
func (c *domainCounter) add(pi *podInfo, delta int32) {
	c.total += delta
	if c.mode == countBound && pi.nominated || c.mode == countNonTerminating && pi.terminating {
		return
	}
	count := &c.counts[c.domain[pi.node]]
	c.histogram[*count]--
	*count += delta
	if int(*count) == len(c.histogram) {
		c.histogram = append(c.histogram, 0)
	}
	c.histogram[*count]++
	if *count < c.minCount || c.histogram[c.minCount] == 0 {
		c.minCount = *count
	}
}

// countAt returns the count of node i's domain, or 0 if the node is in none.
func (c *domainCounter) countAt(i int32) int32 {
	if domain := c.domain[i]; domain != noDomain {
		return c.counts[domain]
	}
	return 0
}
