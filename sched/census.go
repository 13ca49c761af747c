package sched

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// resident is a Pod that is on a node of the view, or for which room is reserved there.
type resident struct {
	pod      *corev1.Pod
	needs    *needs
	tallies  []*tally // those that count it
	node     int32
	priority int32

	present     bool // it counts on its node and in its tallies
	nominee     bool // it is not bound yet, only nominated
	terminating bool
}

func newResident(p *corev1.Pod, n *needs, node int32) *resident {
	return &resident{
		pod:         p,
		needs:       n,
		node:        node,
		priority:    priorityOf(p),
		terminating: p.DeletionTimestamp != nil,
	}
}

func priorityOf(p *corev1.Pod) int32 { return ptr.Deref(p.Spec.Priority, 0) }

// census holds the counts of Pods by domain that affinity and spreading need. Each count is made when the first Pod
// asks for it, and kept up to date from then on.
type census struct {
	topologies map[string]*topology              // by the key of a node label
	byLabel    map[string]map[string][]*resident // by key and value, for the keys that selectors have asked for
	tallies    map[tallyKey]*tally
	selecting  filterIndex[*tally] // the same tallies, by the Pods that they select
	stances    map[stanceKey]*stance
	concerning filterIndex[*stance] // the same stances, by the Pods that they are about
}

func newCensus() census {
	return census{
		topologies: map[string]*topology{},
		byLabel:    map[string]map[string][]*resident{},
		tallies:    map[tallyKey]*tally{},
		stances:    map[stanceKey]*stance{},
	}
}

// register adds a resident to the view. It does not count until setPresent is called.
func (v *View) register(r *resident) {
	n := &v.nodes[r.node]
	n.residents = append(n.residents, r)
	for key, byValue := range v.byLabel {
		if value, ok := r.pod.Labels[key]; ok {
			byValue[value] = append(byValue[value], r)
		}
	}
	for _, t := range v.selecting.candidates(r.pod.Labels) {
		if v.matches(r.pod, t.selectors...) {
			t.track(r)
		}
	}
	if r.needs.affinity != nil {
		v.addStances(r)
	}
}

// settle adds a bound Pod to the view.
func (v *View) settle(r *resident) {
	v.register(r)
	v.setPresent(r, true)
	v.lowest = min(v.lowest, r.priority)
}

// setPresent puts a resident on its node or takes it off. It does not update the scores.
func (v *View) setPresent(r *resident, present bool) {
	if r.present == present {
		return
	}
	r.present = present
	delta := int32(-1)
	if present {
		delta = 1
	}
	v.nodes[r.node].add(r.needs, int64(delta))
	for _, t := range r.tallies {
		t.add(r, delta)
	}
}

// topology divides the nodes into domains, such as zones.
type topology struct {
	domain []int32 // by node; noDomain if the node is in none
	size   int     // the number of domains
}

const noDomain = -1

// topologyOf returns the topology in which nodes with the same value of a label form a domain.
func (v *View) topologyOf(key string) *topology {
	if v.topologies[key] == nil {
		v.topologies[key] = v.newTopology(func(n *corev1.Node) (string, bool) {
			value, ok := n.Labels[key]
			return value, ok
		})
	}
	return v.topologies[key]
}

func (v *View) newTopology(domainOf func(*corev1.Node) (name string, ok bool)) *topology {
	t := &topology{domain: make([]int32, len(v.nodes))}
	numbers := map[string]int32{}
	for i := range v.nodes {
		name, ok := domainOf(v.nodes[i].object)
		if !ok {
			t.domain[i] = noDomain
			continue
		}
		if _, known := numbers[name]; !known {
			numbers[name] = int32(len(numbers))
		}
		t.domain[i] = numbers[name]
	}
	t.size = len(numbers)
	return t
}

// counting says which residents a tally counts.
type counting int

const (
	countAll     counting = iota
	countBound            // no nominees: they may still go elsewhere
	countStaying          // no terminating Pods
)

// tallyKey identifies a tally of the Pods that some selectors select.
type tallyKey struct {
	selectors string // their ids
	topology  *topology
	counting  counting
}

// tally counts residents by domain. It ignores those on nodes that are in no domain.
type tally struct {
	*topology
	selectors []*selector // nil for the tally of a stance
	counting  counting
	counts    []int32 // by domain
	total     int32   // includes the residents that counting leaves out
	least     int32   // the lowest of counts
	levels    []int32 // for each count, how many domains have it; this keeps least up to date in constant time
}

func newTally(t *topology, c counting) *tally {
	return &tally{
		topology: t,
		counting: c,
		counts:   make([]int32, t.size),
		levels:   []int32{int32(t.size)},
	}
}

// tallyOf returns the tally of the Pods that all the selectors select.
func (v *View) tallyOf(t *topology, c counting, selectors ...*selector) *tally {
	key := tallyKey{topology: t, counting: c}
	for _, s := range selectors {
		key.selectors += s.id + "&"
	}
	if known := v.tallies[key]; known != nil {
		return known
	}
	made := newTally(t, c)
	made.selectors = selectors
	for _, r := range v.mayMatch(&selectors[0].pods) {
		if v.matches(r.pod, selectors...) {
			made.track(r)
		}
	}
	v.tallies[key] = made
	v.selecting.add(&selectors[0].pods, made)
	return made
}

// mayMatch returns the residents that the filter matches, and possibly others.
func (v *View) mayMatch(f *labelFilter) []*resident {
	anchor, ok := f.anchor()
	if !ok {
		return v.allResidents()
	}
	if v.byLabel[anchor.key] == nil {
		byValue := map[string][]*resident{}
		for _, r := range v.allResidents() {
			if value, ok := r.pod.Labels[anchor.key]; ok {
				byValue[value] = append(byValue[value], r)
			}
		}
		v.byLabel[anchor.key] = byValue
	}
	return v.byLabel[anchor.key][anchor.value]
}

func (v *View) allResidents() []*resident {
	var all []*resident
	for i := range v.nodes {
		all = append(all, v.nodes[i].residents...)
	}
	return all
}

// track makes the tally count a resident whenever it is present.
func (t *tally) track(r *resident) {
	if t.domain[r.node] == noDomain {
		return
	}
	r.tallies = append(r.tallies, t)
	if r.present {
		t.add(r, 1)
	}
}

// add changes the count of the resident's domain by delta, which is 1 or -1.
func (t *tally) add(r *resident, delta int32) {
	t.total += delta
	if t.counting == countBound && r.nominee || t.counting == countStaying && r.terminating {
		return
	}
	count := &t.counts[t.domain[r.node]]
	t.levels[*count]--
	*count += delta
	if int(*count) == len(t.levels) {
		t.levels = append(t.levels, 0)
	}
	t.levels[*count]++
	if *count < t.least || t.levels[t.least] == 0 {
		t.least = *count
	}
}

// at returns the count of node i's domain, or 0 if the node is in none.
func (t *tally) at(i int32) int32 {
	if domain := t.domain[i]; domain != noDomain {
		return t.counts[domain]
	}
	return 0
}
