package router

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/node/network/relay"
)

// Update is a change to a router's configuration.
type Update struct {
	// Full means that Hosts and Services are complete lists. Secrets are kept regardless: an agent that has just
	// started may not know them yet.
	Full            bool           `json:"whole,omitempty"`
	Hosts           []ingress.Host `json:"hosts,omitempty"`
	RemovedHosts    []string       `json:"goneHosts,omitempty"` // by ingress.Host.Key
	Services        []Service      `json:"services,omitempty"`
	RemovedServices []ServiceName  `json:"goneServices,omitempty"`
	Secrets         []Secret       `json:"secrets,omitempty"`
	// Challenges, if not nil, replaces all responses to ACME challenges. The key is the last element of the path.
	// A key of the form HOST/TOKEN applies to only one host.
	Challenges map[string]string `json:"challenges,omitzero"`
	Settings   *Settings         `json:"settings,omitempty"` // nil: unchanged
	// RelayPorts, if not nil, replaces the ports of the relay for IPv6 clients.
	RelayPorts []relay.Port `json:"relayPorts,omitzero"`
}

// ServiceName names a Service.
type ServiceName struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// Service is what a router needs to know about a Service that a Host refers to.
type Service struct {
	ServiceName
	Ports []Port `json:"ports,omitempty"`
	// IsDown means that no endpoint is about to start, so no request waits for one.
	IsDown bool `json:"down,omitempty"`

	isSuccessor bool // see Router.successors
}

// Port is a port of a Service.
type Port struct {
	Name     string `json:"name,omitempty"`
	Number   int32  `json:"number"`
	Protocol string `json:"protocol,omitempty"` // the port's appProtocol
	// Endpoints are the addresses for new requests. Terminating endpoints are included only if there are no others.
	Endpoints []netip.AddrPort `json:"endpoints,omitempty"`
	// Terminating lists all terminating endpoints. A new one begins a replacement, during which requests are held.
	Terminating []netip.AddrPort `json:"terminating,omitempty"`
}

// Secret is the content of a Secret that a Host refers to. Data is nil if the Secret does not exist.
type Secret struct {
	ingress.Secret
	Data map[string][]byte `json:"data,omitempty"`
}

// Settings are the same for all hosts.
type Settings struct {
	AccessLog bool `json:"accessLog,omitempty"`
	// LogQueries adds the query string to the access log. Query strings may contain passwords or tokens.
	LogQueries bool `json:"logQueries,omitempty"`
	// TrustedProxies may identify the original client with the PROXY protocol, or with X-Forwarded-For and similar
	// headers. These headers are dropped from all other senders.
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`
	// NodeDraining makes the health checks of load balancers fail. Requests are still served.
	NodeDraining bool `json:"nodeDraining,omitempty"`
	// HasLostServers means that the agent gets no changes of hosts and endpoints.
	HasLostServers bool `json:"hasLostServers,omitempty"`
	// Gateway is the node's address in the Pod network. The host has it only once an agent has set that network up.
	Gateway netip.Addr `json:"gateway,omitzero"`
	// RelayOnly means that the node serves no HTTP: the router runs only for its relay.
	RelayOnly bool `json:"relayOnly,omitempty"`
}

// Status is the state of a router.
type Status struct {
	Number      int      `json:"number"`
	Program     string   `json:"program"`
	Version     uint64   `json:"version"`            // counts the updates
	Draining    bool     `json:"leaving,omitempty"`  // another router has taken over
	Connections int64    `json:"open"`               // open client connections
	Problems    []string `json:"problems,omitempty"` // sorted; each says what is not served, and why

	ClosedPorts map[int32]string `json:"closedPorts,omitempty"` // why it does not listen on a wanted port

	HasLoadBalancer bool `json:"hasLoadBalancer,omitempty"` // a trusted proxy has checked the router's health lately
	HasRelay        bool `json:"hasRelay,omitempty"`        // see Config.Relay
}

// State is the merged content of all updates. It is not safe for concurrent use.
type State struct {
	Hosts      map[string]*ingress.Host // by Key
	Services   map[ServiceName]Service
	Secrets    map[ingress.Secret]map[string][]byte // only those received; nil data: there is no such Secret
	Challenges map[string]string                    // the responses to ACME challenges, by token
	Settings   Settings
	RelayPorts []relay.Port // nil while they are unknown
}

// NewState returns an empty State.
func NewState() *State {
	return &State{
		Hosts:    map[string]*ingress.Host{},
		Services: map[ServiceName]Service{},
		Secrets:  map[ingress.Secret]map[string][]byte{},
	}
}

// merge applies an update, and returns the keys of the Hosts whose virtual hosts must be rebuilt: Hosts that were
// added, changed or removed, and Hosts whose Secrets have changed.
func (c *State) merge(u *Update) (stale map[string]bool) {
	stale = map[string]bool{}
	if u.Full {
		for key := range c.Hosts {
			stale[key] = true
		}
		clear(c.Hosts)
		clear(c.Services)
	}
	for _, key := range u.RemovedHosts {
		delete(c.Hosts, key)
		stale[key] = true
	}
	for i := range u.Hosts {
		host := &u.Hosts[i]
		c.Hosts[host.Key()] = host
		stale[host.Key()] = true
	}
	for _, name := range u.RemovedServices {
		delete(c.Services, name)
	}
	for _, svc := range u.Services {
		c.Services[svc.ServiceName] = svc
	}
	if u.Challenges != nil {
		c.Challenges = u.Challenges
	}
	if u.Settings != nil {
		c.Settings = *u.Settings
	}
	if u.RelayPorts != nil {
		c.RelayPorts = u.RelayPorts
	}
	c.mergeSecrets(u, stale)
	return stale
}

// mergeSecrets adds the Secrets of an update, and deletes the Secrets that no Host refers to any more.
func (c *State) mergeSecrets(u *Update, stale map[string]bool) {
	changed := map[ingress.Secret]bool{}
	for _, secret := range u.Secrets {
		c.Secrets[secret.Secret] = secret.Data
		changed[secret.Secret] = true
	}
	if len(changed) > 0 {
		for key, host := range c.Hosts {
			if slices.ContainsFunc(host.Secrets(), func(secret ingress.Secret) bool { return changed[secret] }) {
				stale[key] = true
			}
		}
	}
	if len(stale) > 0 || len(changed) > 0 {
		c.PruneSecrets()
	}
}

// PruneSecrets deletes the Secrets that no Host refers to any more.
func (c *State) PruneSecrets() {
	used := map[ingress.Secret]bool{}
	for _, host := range c.Hosts {
		for _, secret := range host.Secrets() {
			used[secret] = true
		}
	}
	maps.DeleteFunc(c.Secrets, func(secret ingress.Secret, _ map[string][]byte) bool { return !used[secret] })
}

// FullUpdate returns the whole state as one Update, which is valid whatever state a router is in.
func (c *State) FullUpdate() Update {
	settings := c.Settings
	u := Update{
		Full:       true,
		Services:   slices.Collect(maps.Values(c.Services)),
		Challenges: c.Challenges,
		Settings:   &settings,
		RelayPorts: c.RelayPorts,
	}
	for _, host := range c.Hosts {
		u.Hosts = append(u.Hosts, *host)
	}
	for name, data := range c.Secrets {
		u.Secrets = append(u.Secrets, Secret{Secret: name, Data: data})
	}
	return u
}
