package router

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/mainstay-cluster/mainstay/ingress"
)

// Update tells a router what has changed in what it serves.
type Update struct {
	// Whole means that Hosts and Services are complete lists. Secrets are kept regardless: an agent that has just
	// started may not know them yet.
	Whole        bool           `json:"whole,omitempty"`
	Hosts        []ingress.Host `json:"hosts,omitempty"`
	GoneHosts    []string       `json:"goneHosts,omitempty"` // by ingress.Host.Key
	Services     []Service      `json:"services,omitempty"`
	GoneServices []ServiceName  `json:"goneServices,omitempty"`
	Secrets      []Secret       `json:"secrets,omitempty"`
	// Challenges, if not nil, replaces all responses to ACME challenges. The key is the last element of the path.
	Challenges map[string]string `json:"challenges,omitzero"`
	Settings   *Settings         `json:"settings,omitempty"` // nil: as before
}

// ServiceName names a Service.
type ServiceName struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// Service is what a router needs to know of a Service that a Host names.
type Service struct {
	ServiceName
	Ports []Port `json:"ports,omitempty"`
}

// Port is a port of a Service.
type Port struct {
	Name     string `json:"name,omitempty"`
	Number   int32  `json:"number"`
	Protocol string `json:"protocol,omitempty"` // the port's appProtocol
	// Endpoints are the addresses for new requests. Terminating endpoints are included only if there are no others.
	Endpoints []netip.AddrPort `json:"endpoints,omitempty"`
}

// Secret is the content of a Secret that a Host names; without Data, there is no such Secret.
type Secret struct {
	ingress.Secret
	Data map[string][]byte `json:"data,omitempty"`
}

// Settings are the same for all hosts.
type Settings struct {
	AccessLog bool `json:"accessLog,omitempty"`
	// LogQueries adds the query to the address in the access log. It may contain passwords and the like.
	LogQueries bool `json:"logQueries,omitempty"`
	// TrustedProxies may identify the original client with X-Forwarded-For and similar headers. These headers are
	// dropped from all other senders.
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`
}

// Status is the state of a router.
type Status struct {
	Number   int      `json:"number"`
	Program  string   `json:"program"`
	Version  uint64   `json:"version"`            // counts the updates
	Leaving  bool     `json:"leaving,omitempty"`  // another router has taken over
	Open     int64    `json:"open"`               // connections
	Problems []string `json:"problems,omitempty"` // sorted; each says what is not served, and why
}

// knowledge is the merged content of all updates. It is not safe for concurrent use.
type knowledge struct {
	hosts      map[string]*ingress.Host // by Key
	services   map[ServiceName]Service
	secrets    map[ingress.Secret]map[string][]byte // nil data: there is no such Secret
	challenges map[string]string
	settings   Settings
}

func newKnowledge() *knowledge {
	return &knowledge{
		hosts:    map[string]*ingress.Host{},
		services: map[ServiceName]Service{},
		secrets:  map[ingress.Secret]map[string][]byte{},
	}
}

// merge applies an update, and returns the keys of the Hosts whose sites must be rebuilt: Hosts that were added,
// changed or removed, and Hosts whose Secrets have changed.
func (k *knowledge) merge(u *Update) (stale map[string]bool) {
	stale = map[string]bool{}
	if u.Whole {
		for key := range k.hosts {
			stale[key] = true
		}
		clear(k.hosts)
		clear(k.services)
	}
	for _, key := range u.GoneHosts {
		delete(k.hosts, key)
		stale[key] = true
	}
	for i := range u.Hosts {
		host := &u.Hosts[i]
		k.hosts[host.Key()] = host
		stale[host.Key()] = true
	}
	for _, name := range u.GoneServices {
		delete(k.services, name)
	}
	for _, svc := range u.Services {
		k.services[svc.ServiceName] = svc
	}
	if u.Challenges != nil {
		k.challenges = u.Challenges
	}
	if u.Settings != nil {
		k.settings = *u.Settings
	}
	k.mergeSecrets(u, stale)
	return stale
}

// mergeSecrets adds the Secrets of an update, and forgets those that no Host names any more.
func (k *knowledge) mergeSecrets(u *Update, stale map[string]bool) {
	changed := map[ingress.Secret]bool{}
	for _, secret := range u.Secrets {
		k.secrets[secret.Secret] = secret.Data
		changed[secret.Secret] = true
	}
	if len(stale) == 0 && len(changed) == 0 {
		return
	}
	used := map[ingress.Secret]bool{}
	for key, host := range k.hosts {
		for _, secret := range host.Secrets() {
			used[secret] = true
			stale[key] = stale[key] || changed[secret]
		}
	}
	maps.DeleteFunc(k.secrets, func(secret ingress.Secret, _ map[string][]byte) bool { return !used[secret] })
	maps.DeleteFunc(stale, func(_ string, is bool) bool { return !is })
}

// all returns everything as one Update.
func (k *knowledge) all() Update {
	settings := k.settings
	u := Update{
		Whole:      true,
		Services:   slices.Collect(maps.Values(k.services)),
		Challenges: k.challenges,
		Settings:   &settings,
	}
	for _, host := range k.hosts {
		u.Hosts = append(u.Hosts, *host)
	}
	for name, data := range k.secrets {
		u.Secrets = append(u.Secrets, Secret{Secret: name, Data: data})
	}
	return u
}
