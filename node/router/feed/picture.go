package feed

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/mainstay-cluster/mainstay/ingress"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// picture is the state that routers should have. It is not safe for concurrent use.
type picture struct {
	hosts    map[string]*ingress.Host // by Key
	services map[router.ServiceName]router.Service
	secrets  map[ingress.Secret]map[string][]byte // only those received; nil data: there is no such Secret
	settings router.Settings
	// challenges holds the responses to ACME challenges, by token.
	challenges map[string]string
}

func newPicture() picture {
	return picture{
		hosts:    map[string]*ingress.Host{},
		services: map[router.ServiceName]router.Service{},
		secrets:  map[ingress.Secret]map[string][]byte{},

		challenges: map[string]string{},
	}
}

// follow brings the picture in line with the network, and returns what has changed in it.
func (p *picture) follow(n *link.Network, changed link.NetworkChange) router.Update {
	var u router.Update
	hosts := changed.Hosts
	if changed.Whole {
		hosts = slices.Concat(slices.Collect(maps.Keys(p.hosts)), slices.Collect(maps.Keys(n.Hosts)))
		slices.Sort(hosts)
		hosts = slices.Compact(hosts)
	}
	for _, key := range hosts {
		p.followHost(key, n.Hosts[key], &u)
	}
	services := map[router.ServiceName]bool{}
	for _, key := range changed.Services {
		services[router.ServiceName{Namespace: key.Namespace, Name: key.Name}] = true
	}
	anyHost := len(u.Hosts)+len(u.GoneHosts) > 0
	p.followServices(n, services, anyHost || changed.Whole, &u)
	if anyHost {
		p.forgetSecrets()
	}
	if now := settingsOf(&n.Routers); !reflect.DeepEqual(now, p.settings) {
		p.settings = now
		u.Settings = &now
	}
	if !maps.Equal(n.Challenges, p.challenges) {
		p.challenges = maps.Clone(n.Challenges)
		u.Challenges = p.challenges
	}
	return u
}

func settingsOf(r *link.Routers) router.Settings {
	s := router.Settings{AccessLog: r.AccessLog, LogQueries: r.LogQueries}
	for _, text := range r.TrustedProxies {
		if trusted, err := netip.ParsePrefix(text); err == nil { // servers have checked it
			s.TrustedProxies = append(s.TrustedProxies, trusted)
		}
	}
	return s
}

func (p *picture) followHost(key string, now *ingress.Host, u *router.Update) {
	before := p.hosts[key]
	switch {
	case now == nil && before == nil:
	case now == nil:
		delete(p.hosts, key)
		u.GoneHosts = append(u.GoneHosts, key)
	case before != now && !reflect.DeepEqual(before, now):
		p.hosts[key] = now
		u.Hosts = append(u.Hosts, *now)
		for _, secret := range now.Secrets() {
			if data, known := p.secrets[secret]; known { // the router may have forgotten it
				u.Secrets = append(u.Secrets, router.Secret{Secret: secret, Data: data})
			}
		}
	}
}

// followServices updates the Services that have changed. If all is true, it checks every Service that a Host needs.
func (p *picture) followServices(n *link.Network, changed map[router.ServiceName]bool, all bool, u *router.Update) {
	if !all && len(changed) == 0 {
		return
	}
	needed := map[router.ServiceName]bool{}
	for _, host := range p.hosts {
		backendsOf(host, needed)
	}
	for name := range needed {
		before, known := p.services[name]
		if known && !all && !changed[name] {
			continue
		}
		now, exists := serviceIn(n, name)
		needed[name] = exists
		if exists && !(known && reflect.DeepEqual(before, now)) {
			p.services[name] = now
			u.Services = append(u.Services, now)
		}
	}
	for name := range p.services {
		if !needed[name] {
			delete(p.services, name)
			u.GoneServices = append(u.GoneServices, name)
		}
	}
}

// forgetSecrets forgets Secrets that no Host needs any more.
func (p *picture) forgetSecrets() {
	needed := map[ingress.Secret]bool{}
	for _, host := range p.hosts {
		for _, secret := range host.Secrets() {
			needed[secret] = true
		}
	}
	maps.DeleteFunc(p.secrets, func(secret ingress.Secret, _ map[string][]byte) bool { return !needed[secret] })
}

// whole returns the picture as a full update, which is valid whatever state a router is in.
func (p *picture) whole() *router.Update {
	settings := p.settings
	u := &router.Update{
		Whole:    true,
		Services: slices.Collect(maps.Values(p.services)),
		Settings: &settings,

		Challenges: p.challenges,
	}
	for _, host := range p.hosts {
		u.Hosts = append(u.Hosts, *host)
	}
	for secret, data := range p.secrets {
		u.Secrets = append(u.Secrets, router.Secret{Secret: secret, Data: data})
	}
	return u
}
