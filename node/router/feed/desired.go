package feed

import (
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// desiredState is the state that routers should have. It is not safe for concurrent use.
type desiredState struct {
	*router.State
	node           string
	isShuttingDown bool
}

func newDesiredState(node string) desiredState {
	d := desiredState{State: router.NewState(), node: node}
	d.Challenges = map[string]string{} // with nil, a full update would leave a router's challenges as they are
	return d
}

// sync updates the desired state from the network, and returns the difference.
func (d *desiredState) sync(n *nodeproto.Network, changed nodeproto.NetworkChange) router.Update {
	var u router.Update
	hosts := changed.Hosts
	if changed.Full {
		hosts = slices.Concat(slices.Collect(maps.Keys(d.Hosts)), slices.Collect(maps.Keys(n.Hosts)))
		slices.Sort(hosts)
		hosts = slices.Compact(hosts)
	}
	for _, key := range hosts {
		d.syncHost(key, n.Hosts[key], &u)
	}
	services := map[router.ServiceName]bool{}
	for _, key := range changed.Services {
		services[router.ServiceName{Namespace: key.Namespace, Name: key.Name}] = true
	}
	hostsChanged := len(u.Hosts)+len(u.RemovedHosts) > 0
	d.syncServices(n, services, hostsChanged || changed.Full, &u)
	if hostsChanged {
		d.PruneSecrets()
	}
	settings := settingsOf(&n.Routers)
	settings.NodeDraining = d.isShuttingDown || n.Peers[d.node].Draining
	settings.HasLostServers = n.HasLostServers
	settings.RelayOnly = !n.Peers[d.node].Router
	if pods, err := netip.ParsePrefix(n.Peers[d.node].PodCIDR); err == nil {
		settings.Gateway = pods.Addr().Next()
	}
	if !reflect.DeepEqual(settings, d.Settings) {
		d.Settings = settings
		u.Settings = &settings
	}
	if !maps.Equal(n.Challenges, d.Challenges) {
		d.Challenges = maps.Clone(n.Challenges)
		u.Challenges = d.Challenges
	}
	return u
}

func settingsOf(r *nodeproto.RouterSettings) router.Settings {
	s := router.Settings{AccessLog: r.AccessLog, LogQueries: r.LogQueries}
	for _, text := range r.TrustedProxies {
		if trusted, err := netip.ParsePrefix(text); err == nil { // servers have checked it
			s.TrustedProxies = append(s.TrustedProxies, trusted)
		}
	}
	return s
}

func (d *desiredState) syncHost(key string, host *ingress.Host, u *router.Update) {
	before := d.Hosts[key]
	switch {
	case host == nil && before == nil:
	case host == nil:
		delete(d.Hosts, key)
		u.RemovedHosts = append(u.RemovedHosts, key)
	case before != host && !reflect.DeepEqual(before, host):
		d.Hosts[key] = host
		u.Hosts = append(u.Hosts, *host)
		for _, secret := range host.Secrets() {
			if data, known := d.Secrets[secret]; known { // the router may have dropped it
				u.Secrets = append(u.Secrets, router.Secret{Secret: secret, Data: data})
			}
		}
	}
}

// syncServices updates the Services that have changed. If all is true, it checks every Service that a Host needs.
func (d *desiredState) syncServices(
	n *nodeproto.Network, changed map[router.ServiceName]bool, all bool, u *router.Update,
) {
	if !all && len(changed) == 0 {
		return
	}
	needed := map[router.ServiceName]bool{}
	for _, host := range d.Hosts {
		addBackendServices(host, needed)
	}
	for name := range needed {
		before, known := d.Services[name]
		if known && !all && !changed[name] {
			continue
		}
		service, exists := lookUpService(n, name)
		needed[name] = exists
		if exists && !(known && reflect.DeepEqual(before, service)) {
			d.Services[name] = service
			u.Services = append(u.Services, service)
		}
	}
	for name := range d.Services {
		if !needed[name] {
			delete(d.Services, name)
			u.RemovedServices = append(u.RemovedServices, name)
		}
	}
}
