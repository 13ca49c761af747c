package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// zone is the cluster's own zone. No other nameserver is asked for its names.
	zone = object.ClusterDomain + "."
	// schema is the version of Kubernetes' DNS specification.
	schema = "1.1.0"
	// degree is the degree of the B-trees, as in the store.
	degree  = 32
	reverse = ".in-addr.arpa."
)

// table holds all names of the cluster at one moment. It is not changed while look-ups use it: fork makes a copy that
// shares all unchanged rows.
type table struct {
	services *btree.BTree[service]
	back     *btree.BTree[pointer]
	pods     []netip.Prefix // ranges of all nodes' Pods
	own      []netip.Prefix // pods and the range of Services; only the cluster knows reverse names of their addresses
}

// service is a row with the names of one Service. Its key is namespace/name.
type service struct {
	key   string
	names *names
}

// pointer is a row with the reverse name of an address and a name with that address.
type pointer struct{ reverse, target string }

func lessPointer(a, b pointer) bool {
	return a.reverse < b.reverse || a.reverse == b.reverse && a.target < b.target
}

func newTable() *table {
	return &table{
		services: btree.New(degree, func(a, b service) bool { return a.key < b.key }),
		back:     btree.New(degree, lessPointer),
	}
}

// fork returns a copy that can be changed while look-ups use t.
func (t *table) fork() *table {
	return &table{
		services: t.services.Clone(),
		back:     t.back.Clone(),
		pods:     t.pods,
		own:      t.own,
	}
}

// update applies what has changed in n.
func (t *table) update(n *link.Network, changed link.NetworkChange) {
	if changed.Whole {
		fresh := newTable()
		t.services = fresh.services
		t.back = fresh.back
		for key := range n.Services {
			t.set(n, key)
		}
	}
	for _, key := range changed.Services {
		t.set(n, key)
	}
	if changed.Whole || changed.Peers {
		t.setRanges(n)
	}
}

func (t *table) setRanges(n *link.Network) {
	t.pods = nil
	for _, peer := range n.Peers {
		if pods, err := netip.ParsePrefix(peer.PodCIDR); err == nil { // a new node may have no range yet
			t.pods = append(t.pods, pods.Masked())
		}
	}
	t.own = slices.Clone(t.pods)
	// An older server may not have sent the range of Services.
	if services, err := netip.ParsePrefix(n.Ranges.Services); err == nil {
		t.own = append(t.own, services.Masked())
	}
}

// set updates the rows of one Service.
func (t *table) set(n *link.Network, key types.NamespacedName) {
	row := service{key: key.Namespace + "/" + key.Name}
	under := key.Name + "." + key.Namespace + ".svc." + zone
	if old, ok := t.services.Delete(row); ok {
		for address, host := range old.names.pointers {
			t.back.Delete(newPointer(address, host, under))
		}
	}
	svc := n.Services[key]
	if svc == nil {
		return
	}
	row.names = namesOf(svc, n.EndpointSlicesOf(key))
	t.services.ReplaceOrInsert(row)
	for address, host := range row.names.pointers {
		t.back.ReplaceOrInsert(newPointer(address, host, under))
	}
}

// hasService reports whether name is a single label that is the name of a Service in any namespace. A client asks for
// such a bare name at the end of its search path, when the Service has no address or is in another namespace. The
// answer is then NXDOMAIN, even if upstream nameservers fail.
func (t *table) hasService(name string) (has bool) {
	label := strings.TrimSuffix(name, ".")
	if strings.Contains(label, ".") {
		return false
	}
	t.services.Ascend(func(row service) bool {
		has = strings.HasSuffix(row.key, "/"+label)
		return !has
	})
	return has
}

func newPointer(address netip.Addr, host, under string) pointer {
	name, err := dns.ReverseAddr(address.String())
	if err != nil {
		panic("dns: an address has no reverse name: " + err.Error()) // netip always prints valid addresses
	}
	return pointer{reverse: name, target: below(host, under)}
}

// below prepends a label to a name, unless the label is empty.
func below(label, name string) string {
	if label == "" {
		return name
	}
	return label + "." + name
}

// found is the result of a look-up. The zero value means that the name does not exist.
type found struct {
	exists    bool
	alias     string
	addresses []netip.Addr
	services  []port
	of        *names // the names of the Service that services belong to
	pointers  []string
	text      string
}

// holds reports whether this table is authoritative for a name, which must be in lower case and end with a dot. All
// other names go to upstream nameservers.
func (t *table) holds(name string) bool {
	if name == zone || strings.HasSuffix(name, "."+zone) {
		return true
	}
	if len(t.pointersOf(name)) > 0 {
		return true
	}
	_, inside := t.rangeOf(name)
	return inside
}

// rangeOf returns the cluster's range that contains the address of a reverse name.
func (t *table) rangeOf(name string) (netip.Prefix, bool) {
	address, ok := addressOf(name)
	if !ok {
		return netip.Prefix{}, false
	}
	for _, own := range t.own {
		if own.Contains(address) {
			return own, true
		}
	}
	return netip.Prefix{}, false
}

// addressOf turns d.c.b.a.in-addr.arpa. into a.b.c.d.
func addressOf(name string) (netip.Addr, bool) {
	text, ok := strings.CutSuffix(name, reverse)
	if !ok {
		return netip.Addr{}, false
	}
	address, err := netip.ParseAddr(text)
	if err != nil || !address.Is4() {
		return netip.Addr{}, false
	}
	b := address.As4()
	return netip.AddrFrom4([4]byte{b[3], b[2], b[1], b[0]}), true
}

// find looks up a name that the table holds.
func (t *table) find(name string) found {
	if !strings.HasSuffix(name, zone) {
		pointers := t.pointersOf(name)
		return found{exists: len(pointers) > 0, pointers: pointers}
	}
	labels := dns.SplitDomainName(strings.TrimSuffix(name, zone))
	if len(labels) == 0 {
		return found{exists: true}
	}
	last := len(labels) - 1
	switch rest := labels[:last]; labels[last] {
	case "svc":
		return t.findService(rest)
	case "pod":
		return t.findPod(rest)
	case "dns-version":
		return found{exists: len(rest) == 0, text: schema}
	}
	return found{}
}

func (t *table) pointersOf(name string) (targets []string) {
	t.back.AscendGreaterOrEqual(pointer{reverse: name}, func(p pointer) bool {
		if p.reverse != name {
			return false
		}
		targets = append(targets, p.target)
		return true
	})
	return targets
}

// findService looks up labels before svc.cluster.local.
func (t *table) findService(labels []string) found {
	n := len(labels)
	switch n {
	case 0:
		return found{exists: true}
	case 1:
		return found{exists: t.hasNamespace(labels[0])}
	}
	row, ok := t.services.Get(service{key: labels[n-1] + "/" + labels[n-2]})
	if !ok {
		return found{}
	}
	return row.names.find(labels[:n-2])
}

// hasNamespace reports whether a namespace has Services. If so, the namespace's own name exists too.
func (t *table) hasNamespace(namespace string) (has bool) {
	prefix := namespace + "/"
	t.services.AscendGreaterOrEqual(service{key: prefix}, func(row service) bool {
		has = strings.HasPrefix(row.key, prefix)
		return false
	})
	return has
}

// findPod looks up labels before pod.cluster.local: an address with dashes and a namespace. Since the table does not
// know Pods, every address in a range of Pods has a name, in every namespace.
func (t *table) findPod(labels []string) found {
	if len(labels) < 2 {
		return found{exists: true}
	}
	address, err := netip.ParseAddr(strings.ReplaceAll(labels[0], "-", "."))
	if err != nil || len(labels) > 2 {
		return found{}
	}
	for _, pods := range t.pods {
		if pods.Contains(address) {
			return found{exists: true, addresses: []netip.Addr{address}}
		}
	}
	return found{}
}
