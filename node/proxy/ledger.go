package proxy

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/nft"
)

func newLedger() *ledger {
	return &ledger{
		inputs:   map[types.NamespacedName]input{},
		owners:   map[frontend]types.NamespacedName{},
		waiting:  map[types.NamespacedName]bool{},
		common:   map[element]int{},
		shared:   map[string]bool{},
		elements: map[string]nft.Digest{},
		yielding: map[frontend]bool{},
	}
}

// named is an input with its Service's name.
type named struct {
	name types.NamespacedName
	input
}

// inputsOf returns the inputs of the named Services. A Service that n does not have gets an empty input.
func inputsOf(n *link.Network, names []types.NamespacedName) []named {
	list := make([]named, 0, len(names))
	for _, name := range names {
		list = append(list, named{name, input{n.Services[name], n.EndpointSlicesOf(name)}})
	}
	return list
}

func namesIn(n *link.Network) []types.NamespacedName {
	return slices.SortedFunc(maps.Keys(n.Services), compareNames)
}

func compareNames(a, b types.NamespacedName) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// record records that these Services are programmed now, and returns their old and new routes. A frontend that another
// Service owns already stays with that Service, and the new claimant waits.
func (l *ledger) record(changed []named, node string) (old, wanted []route) {
	for _, s := range changed {
		before := l.inputs[s.name]
		for _, r := range routesOf(before.service, before.slices, node) {
			if l.owners[r.frontend] == s.name {
				old = append(old, r)
				delete(l.owners, r.frontend)
				delete(l.yielding, r.frontend)
			}
		}
	}
	for _, s := range changed {
		wanted = append(wanted, l.claim(s, node)...)
	}
	return old, wanted
}

func (l *ledger) claim(s named, node string) (mine []route) {
	delete(l.waiting, s.name)
	delete(l.inputs, s.name)
	if s.service != nil {
		l.inputs[s.name] = s.input
	}
	for _, r := range routesOf(s.service, s.slices, node) {
		if owner, taken := l.owners[r.frontend]; taken { // the owner is s itself if s names an address twice
			if owner != s.name {
				l.waiting[s.name] = true
			}
			continue
		}
		l.owners[r.frontend] = s.name
		if r.yields {
			l.yielding[r.frontend] = true
		}
		mine = append(mine, r)
	}
	return mine
}

// isCommon reports whether several Services may want an element. Such an element is removed with the last of them.
func isCommon(e element) bool { return e.Set == setHairpin || e.Set == setExternal }

// count updates how many Services want each common element. It returns old and wanted, adjusted to contain each
// affected common element only if it exists before or after the change, respectively.
func (l *ledger) count(old, wanted wants) (before, after wants) {
	was := map[element]int{}
	for _, e := range old.elements {
		if isCommon(e) {
			was[e] = l.common[e]
		}
	}
	for _, e := range wanted.elements {
		if isCommon(e) {
			was[e] = l.common[e]
		}
	}
	l.add(old.elements, -1)
	l.add(wanted.elements, 1)
	before = withoutCommon(old)
	after = withoutCommon(wanted)
	for e, count := range was {
		if count > 0 {
			before.elements = append(before.elements, e)
		}
		if l.common[e] > 0 {
			after.elements = append(after.elements, e)
		} else {
			delete(l.common, e)
		}
	}
	return before, after
}

func (l *ledger) add(elements []element, n int) {
	for _, e := range elements {
		if isCommon(e) {
			l.common[e] += n
		}
	}
}

func withoutCommon(w wants) wants {
	w.elements = slices.DeleteFunc(slices.Clone(w.elements), isCommon)
	return w
}

// tally updates the digests of the maps and sets after a change.
func (l *ledger) tally(gone, added []element) {
	for _, e := range gone {
		d := l.elements[e.Set]
		d.Remove(e)
		l.elements[e.Set] = d
	}
	for _, e := range added {
		d := l.elements[e.Set]
		d.Add(e)
		l.elements[e.Set] = d
	}
}

// chains returns the chains that are new or differ between old and wanted, and the chains and sets of clients to
// remove. It also records shared chains, which are created once and never removed.
func (l *ledger) chains(old, wanted wants) (came map[string]chain, gone, clients []string) {
	came = map[string]chain{}
	for name, c := range wanted.chains {
		if before, known := old.chains[name]; !l.shared[name] && !(known && slices.Equal(before.rules, c.rules)) {
			came[name] = c
		}
	}
	l.share(wanted.chains)
	for _, name := range slices.Sorted(maps.Keys(old.chains)) {
		if _, stays := wanted.chains[name]; stays || shared(name) {
			continue
		}
		gone = append(gone, name)
		if old.chains[name].clients > 0 {
			clients = append(clients, name)
		}
	}
	return came, gone, clients
}

// share records the shared ones among chains.
func (l *ledger) share(chains map[string]chain) {
	for name := range chains {
		if shared(name) {
			l.shared[name] = true
		}
	}
}

// differ returns the elements that only old has and those that only new has. An element whose value changed is in both.
// Neither list may have duplicates.
func differ(old, new []element) (gone, added []element) {
	if len(old) == 0 {
		return nil, new
	}
	return missing(old, new), missing(new, old)
}

func missing(from, in []element) []element {
	present := make(map[element]bool, len(in))
	for _, e := range in {
		present[e] = true
	}
	return slices.DeleteFunc(slices.Clone(from), func(e element) bool { return present[e] })
}
