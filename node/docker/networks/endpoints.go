package networks

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

// dockerNetwork is a network of the engine, as it was inspected.
type dockerNetwork struct {
	driver    string
	subnet    netip.Prefix
	gateway   netip.Addr
	subnets   []netip.Prefix // all of IPv4; the first is subnet
	endpoints []endpoint     // sorted by address
}

// endpoint is a running container on a network.
type endpoint struct {
	id, name string // of the container
	pid      int
	address  netip.Prefix // with the length of the subnet
	names    []string     // in lower case
	labels   map[string]string

	servesWeb bool // it publishes its port 80 or 443, as a proxy does

	started  time.Time
	finished time.Time // when its previous run ended; zero if there was none
}

func (e endpoint) isHelperOf(cluster string) bool {
	return e.labels[engine.LabelCluster] == cluster && e.labels[engine.LabelHelper] != ""
}

// networkInspector reads the engine's networks. It inspects each of their containers only once.
type networkInspector struct {
	engine *engine.Client
	known  map[string]map[string]endpoint // by network and endpoint ID
}

// inspect returns nil if the engine has no network of that name.
func (ni *networkInspector) inspect(ctx context.Context, name string) (*dockerNetwork, error) {
	callCtx, endCall := engine.BeginCall(ctx, engine.ReadTimeout, "inspect network "+name)
	found, err := ni.engine.API().NetworkInspect(callCtx, name, network.InspectOptions{})
	err = endCall(engine.IgnoreNotFound(err))
	if err != nil || found.Name != name { // it also matches the start of an ID
		delete(ni.known, name)
		return nil, err
	}
	n := &dockerNetwork{driver: found.Driver}
	for _, config := range found.IPAM.Config {
		if subnet, err := netip.ParsePrefix(config.Subnet); err == nil && subnet.Addr().Is4() {
			if len(n.subnets) == 0 {
				n.subnet, n.gateway = subnet, engine.ParseAddr(config.Gateway)
			}
			n.subnets = append(n.subnets, subnet)
		}
	}
	known := map[string]endpoint{}
	for id, listed := range found.Containers {
		e := ni.known[name][listed.EndpointID]
		if e.name != listed.Name || e.pid == 0 {
			if e, err = ni.inspectEndpoint(ctx, id, name); err != nil {
				return nil, err
			}
		}
		if e.address.IsValid() {
			known[listed.EndpointID] = e
			n.endpoints = append(n.endpoints, e)
		}
	}
	ni.known[name] = known
	slices.SortFunc(n.endpoints, func(a, b endpoint) int { return a.address.Addr().Compare(b.address.Addr()) })
	return n, nil
}

// inspectEndpoint returns an endpoint without an address if the container is not on the network.
func (ni *networkInspector) inspectEndpoint(ctx context.Context, id, networkName string) (endpoint, error) {
	c, err := ni.engine.Inspect(ctx, id)
	if cerrdefs.IsNotFound(err) {
		return endpoint{}, nil
	}
	if err != nil || c.NetworkSettings == nil || c.NetworkSettings.Networks[networkName] == nil {
		return endpoint{}, err
	}
	settings := c.NetworkSettings.Networks[networkName]
	e := endpoint{
		id:      id,
		name:    strings.TrimPrefix(c.Name, "/"),
		pid:     c.State.Pid,
		address: netip.PrefixFrom(engine.ParseAddr(settings.IPAddress), settings.IPPrefixLen),
		labels:  c.Config.Labels,
	}
	e.servesWeb = len(c.NetworkSettings.Ports["80/tcp"]) > 0 || len(c.NetworkSettings.Ports["443/tcp"]) > 0
	e.started, e.finished = engine.ParseTime(c.State.StartedAt), engine.ParseTime(c.State.FinishedAt)
	if e.pid == 0 { // it is starting, and the engine still has the time of its previous run
		e.started = time.Now()
	}
	for _, name := range slices.Concat([]string{e.name}, settings.Aliases, settings.DNSNames) {
		e.names = append(e.names, strings.ToLower(name))
	}
	slices.Sort(e.names)
	e.names = slices.Compact(e.names)
	return e, nil
}

// find returns the first endpoint that matches, or nil. n may be nil.
func (n *dockerNetwork) find(matches func(endpoint) bool) *endpoint {
	if n == nil {
		return nil
	}
	if i := slices.IndexFunc(n.endpoints, matches); i >= 0 {
		return &n.endpoints[i]
	}
	return nil
}

// composeContainer returns a container in which Compose runs a service, or nil.
func (n *dockerNetwork) composeContainer(key ambassador.Key, project string) *endpoint {
	return n.find(func(e endpoint) bool {
		isService := e.labels[engine.ComposeProjectLabel] == project &&
			e.labels[engine.ComposeServiceLabel] == key.Service
		return isService && e.labels[engine.ComposeOneOffLabel] == "False"
	})
}

// foreignNames returns the addresses of the containers that do not belong to a cluster, by name.
func (n *dockerNetwork) foreignNames(cluster string) map[string][]netip.Addr {
	names := map[string][]netip.Addr{}
	for _, e := range n.endpoints {
		if e.isHelperOf(cluster) {
			continue
		}
		for _, name := range e.names {
			names[name] = append(names[name], e.address.Addr())
		}
	}
	return names
}

// checkJoin says why a new ambassador could not start, before one that works is removed. static may be zero.
func (n *dockerNetwork) checkJoin(cluster string, static netip.Addr) error {
	holder := n.find(func(e endpoint) bool { return e.address.Addr() == static && !e.isHelperOf(cluster) })
	switch {
	case n.driver != "bridge" || !n.subnet.IsValid():
		const text = "it is not a bridge network with IPv4 (its driver is %s): remove it from the service, and " +
			"publish ports or use network_mode: host"
		return fmt.Errorf(text, n.driver)
	case static.IsValid() && !slices.ContainsFunc(n.subnets, func(p netip.Prefix) bool { return p.Contains(static) }):
		return fmt.Errorf("%s is not in its subnet %s: change ipv4_address", static, n.subnet)
	case holder != nil:
		return fmt.Errorf("container %s has the address %s: stop it, or change ipv4_address", holder.name, static)
	}
	return nil
}

// neighborsBefore returns the sorted names of the other containers that have run since before t. n may be nil.
func (n *dockerNetwork) neighborsBefore(cluster string, t time.Time) (names []string) {
	if n == nil {
		return nil
	}
	for _, e := range n.endpoints {
		if !e.isHelperOf(cluster) && e.started.Before(t) {
			names = append(names, e.name)
		}
	}
	slices.Sort(names)
	return names
}

// isFree reports whether a container could get an address, which may be zero.
func (n *dockerNetwork) isFree(address netip.Addr) bool {
	holder := n.find(func(e endpoint) bool { return e.address.Addr() == address })
	gateway := n.gateway
	if !gateway.IsValid() { // the engine does not always list the one that it has chosen
		gateway = n.subnet.Addr().Next()
	}
	return holder == nil && n.subnet.Contains(address) && address != gateway
}

// countFreeBelow counts the free addresses below a free one. It returns 0 if there are more than limit.
func (n *dockerNetwork) countFreeBelow(address netip.Addr, limit int) (count int) {
	if !n.isFree(address) {
		return 0
	}
	for other := n.subnet.Addr().Next(); other.Less(address); other = other.Next() {
		if n.isFree(other) {
			count++
		}
		if count > limit {
			return 0
		}
	}
	return count
}

// forget removes the endpoint of a container that has been removed. n may be nil.
func (n *dockerNetwork) forget(id string) {
	if n != nil {
		n.endpoints = slices.DeleteFunc(slices.Clone(n.endpoints), func(e endpoint) bool { return e.id == id })
	}
}
