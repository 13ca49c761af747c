package nodeproto

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// PathNetwork is the endpoint of the long poll for the cluster's network. The response is the same for every node, so
// servers encode it only once.
const PathNetwork = "/mainstay/v1/node/network"

// NetworkRequest asks what has changed in the cluster's network since the last response.
type NetworkRequest struct {
	Node  string          `json:"node"`
	Store string          `json:"store"` // Store in the last response; empty in the first request
	After uint64          `json:"after"` // Version in the last response
	Wait  metav1.Duration `json:"wait"`
	// KeepsMissing means that the agent supports NetworkResponse.Missing.
	KeepsMissing bool `json:"keepsMissing,omitempty"`
}

// NetworkResponse holds the objects that are new, changed or deleted. Nothing in it is secret.
type NetworkResponse struct {
	Store    string             `json:"store"`
	Version  uint64             `json:"version"`
	Ranges   Ranges             `json:"ranges"`
	Settings object.NetworkSpec `json:"settings,omitzero"`
	Routers  RouterSettings     `json:"routers,omitzero"`
	// Full means that this is the complete network: the agent discards its cached objects first.
	Full           bool                        `json:"whole,omitempty"`
	Peers          []Peer                      `json:"peers,omitempty"`
	Services       []corev1.Service            `json:"services,omitempty"`
	EndpointSlices []discoveryv1.EndpointSlice `json:"endpointSlices,omitempty"`
	Policies       []Policy                    `json:"policies,omitempty"`
	Hosts          []ingress.Host              `json:"hosts,omitempty"`
	Challenges     []Challenge                 `json:"challenges,omitempty"`
	Gone           []NetworkRef                `json:"gone,omitempty"`
	// Missing lists the namespaces that a Full response knows nothing about. The agent keeps what it has of them.
	Missing []string `json:"missing,omitempty"`
}

// Ranges holds the cluster's address ranges, as CIDRs.
type Ranges struct {
	Pods     string `json:"pods"` // the cluster CIDR, which covers all nodes
	Services string `json:"services"`
}

// RouterSettings holds the settings of all HTTP routers.
type RouterSettings struct {
	AccessLog      bool     `json:"accessLog,omitempty"`
	LogQueries     bool     `json:"logQueries,omitempty"`
	TrustedProxies []string `json:"trustedProxies,omitempty"` // CIDRs
}

// DeclaredSliceLabel marks an EndpointSlice that does not come from its Service's selector. Its addresses may be those
// of any namespace's Pods.
const DeclaredSliceLabel = "mainstay.dev/declared"

// Kinds of a NetworkRef.
const (
	KindPeer          = "Peer"
	KindService       = "Service"
	KindEndpointSlice = "EndpointSlice"
	KindPolicy        = "Policy"
	KindHost          = "HTTPHost"  // NetworkRef.Name is ingress.Host.Key
	KindChallenge     = "Challenge" // NetworkRef.Name is the token
)

// NetworkRef identifies an object that was removed from the Network.
type NetworkRef struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// Peer describes how to reach the Pods of a node. The requesting node is also listed as a Peer.
type Peer struct {
	Name    string `json:"name"`
	PodCIDR string `json:"podCIDR"`
	Address string `json:"address"` // the node's InternalIP
	// Networks are the local networks in which the node may announce LoadBalancer addresses, separated by spaces.
	// It is empty while the node is unreachable, cordoned, or excluded by its label.
	Networks string `json:"networks,omitempty"`
	Router   bool   `json:"router,omitempty"` // the node runs an HTTP router once a Host exists
	Zone     string `json:"zone,omitempty"`   // the node's label topology.kubernetes.io/zone

	Draining bool `json:"draining,omitempty"` // see nodestate.NodeDraining

	WireGuard *encryption.Status `json:"wireGuard,omitempty"`
	Down      bool               `json:"down,omitempty"` // see encryption.Member
	// MissingSince is set by an agent that keeps a peer which a rebuilt server does not know yet.
	MissingSince time.Time `json:"missingSince,omitzero"`
}

// Challenge is an ACME HTTP-01 challenge: a CA uses it to check that a host name resolves to this cluster (RFC 8555,
// 8.3).
type Challenge struct {
	Token            string `json:"token"`
	KeyAuthorization string `json:"answer"`
}

// Policy is a NetworkPolicy with every selector resolved to the addresses of Pods. If no Policy restricts a Pod in a
// direction, all connections are allowed. Otherwise a connection is allowed if any of the Pod's Policies allows it
// (KEP-2091 has the semantics).
type Policy struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Pods      []string `json:"pods,omitempty"` // addresses of the Pods that it applies to, sorted
	// Ingress and Egress list the allowed connections. nil means that the direction is not restricted, and an
	// empty list that nothing is allowed. They never point to a nil slice, which would be decoded as no restriction.
	Ingress *[]PolicyRule `json:"ingress,omitempty"`
	Egress  *[]PolicyRule `json:"egress,omitempty"`
}

// PolicyRule allows connections that match one of its peers and one of its ports.
type PolicyRule struct {
	Anyone bool `json:"anyone,omitempty"` // matches every peer
	// EveryPod matches every Pod of the cluster: all addresses in a Peer's PodCIDR except the node's own in that range.
	EveryPod  bool          `json:"everyPod,omitempty"`
	Addresses []string      `json:"addresses,omitempty"` // IP addresses of the matching peer Pods, sorted
	Blocks    []PolicyBlock `json:"blocks,omitempty"`
	Ports     []PolicyPort  `json:"ports,omitempty"` // empty: every port and protocol
	// NoPort means that the rule has only named ports and no Pod defines them, so nothing matches.
	NoPort bool `json:"noPort,omitempty"`
}

// PolicyBlock is a range of addresses with exceptions.
type PolicyBlock struct {
	CIDR   string   `json:"cidr"`
	Except []string `json:"except,omitempty"`
	NoPods bool     `json:"noPods,omitempty"` // the addresses of PolicyRule.EveryPod are exceptions too
}

// PolicyPort is a range of destination ports.
type PolicyPort struct {
	Protocol corev1.Protocol `json:"protocol"`
	First    int32           `json:"first,omitempty"` // 0: every port of the protocol
	Last     int32           `json:"last,omitempty"`  // at least First
	// Pods restricts the port to these destinations, because a named port may have a different number in other Pods. If
	// Pods is empty, all destinations match.
	Pods []string `json:"pods,omitempty"`
}

// Network is everything that an agent knows about the cluster's network. Only one goroutine may modify a Network. The
// objects in it are immutable.
type Network struct {
	Ranges   Ranges
	Settings object.NetworkSpec // a change of these is a Full change
	Routers  RouterSettings
	Peers    map[string]Peer
	Services map[types.NamespacedName]*corev1.Service
	// Slices holds the EndpointSlices, keyed by Service and then by slice name.
	Slices   map[types.NamespacedName]map[string]*discoveryv1.EndpointSlice
	Policies map[types.NamespacedName]*Policy
	Hosts    map[string]*ingress.Host // by Key
	// Challenges holds the responses to ACME challenges, by token.
	Challenges map[string]string

	// Unreachable holds the nodes that do not respond to this node's pings, and LastContact is when a server last
	// responded. The agent sets both itself.
	Unreachable map[string]bool
	LastContact time.Time
	// HasLostServers means that the agent's requests for the network keep failing, so that it may be out of date.
	HasLostServers bool

	sliceOwners map[types.NamespacedName]types.NamespacedName // the Service of each EndpointSlice in Slices
}

// NetworkChange describes what has changed in a Network. The zero value means that nothing has changed, and that the
// receiver should check whether everything it programmed is still in place.
type NetworkChange struct {
	Full        bool // everything may have changed
	Peers       bool
	Services    []types.NamespacedName // changed Services, or Services with changed EndpointSlices; sorted
	Policies    bool
	Unreachable bool
	Hosts       []string // keys of added, changed or removed Hosts; sorted

	Challenges bool
}

// Any reports whether anything has changed.
func (c NetworkChange) Any() bool {
	return c.Full || c.Peers || c.Policies || c.Unreachable || c.Challenges || len(c.Services) > 0 || len(c.Hosts) > 0
}

// Network waits up to r.Wait for a change since the last response.
func (c *Client) Network(ctx context.Context, r NetworkRequest) (NetworkResponse, error) {
	return call[NetworkResponse](ctx, c, PathNetwork, r, r.Wait.Duration+requestTimeout)
}

// NewNetwork returns an empty Network.
func NewNetwork() *Network {
	return &Network{
		Peers:    map[string]Peer{},
		Services: map[types.NamespacedName]*corev1.Service{},
		Slices:   map[types.NamespacedName]map[string]*discoveryv1.EndpointSlice{},
		Policies: map[types.NamespacedName]*Policy{},
		Hosts:    map[string]*ingress.Host{},

		Challenges: map[string]string{},

		sliceOwners: map[types.NamespacedName]types.NamespacedName{},
	}
}

// EndpointSlicesOf returns a Service's EndpointSlices, sorted by name.
func (n *Network) EndpointSlicesOf(service types.NamespacedName) []*discoveryv1.EndpointSlice {
	byName := n.Slices[service]
	out := make([]*discoveryv1.EndpointSlice, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, byName[name])
	}
	return out
}

// SelectedSlices yields the slices with the Pods that a Service selects, in no order; see DeclaredSliceLabel.
func (n *Network) SelectedSlices(service types.NamespacedName) iter.Seq[*discoveryv1.EndpointSlice] {
	return func(yield func(*discoveryv1.EndpointSlice) bool) {
		for _, slice := range n.Slices[service] {
			if slice.Labels[DeclaredSliceLabel] == "" && !yield(slice) {
				return
			}
		}
	}
}

// ReplacementOf returns the replacement of a Service's Pods. A declared slice cannot begin one, because it could name
// the addresses and ports of others.
func (n *Network) ReplacementOf(service types.NamespacedName) traffic.Replacement {
	return traffic.ReplacementIn(n.SelectedSlices(service))
}

// IsEncrypted reports whether traffic between nodes must go through WireGuard. That begins some time after Settings ask
// for it, once all nodes have their tunnels.
func (n *Network) IsEncrypted() bool {
	if !n.Settings.IsEncrypted() {
		return false
	}
	for _, p := range n.Peers {
		if p.WireGuard.IsEnforced() {
			return true
		}
	}
	return len(n.Peers) <= 1 // there is no tunnel to wait for
}
