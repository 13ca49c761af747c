package networks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// ambassadorSync creates, links and removes ambassadors. It is not safe for concurrent use.
type ambassadorSync struct {
	engine    *engine.Client
	helpers   *helper.Containers
	inspector networkInspector
	forwarder *forwarder
	pods      func(context.Context) ([]runtime.Pod, error)
	attached  func() (map[string]netip.Addr, error) // see podNetwork.sandboxAddresses
	observe   func(ForeignNames)                    // may be nil

	addresses *addressBook
	names     ForeignNames              // as last observed
	stale     map[ambassador.Key]string // the warnings about old addresses, as of the last run
}

// syncInputs is what one run has read.
type syncInputs struct {
	specs      map[ambassador.Key]ambassador.Spec
	failures   map[ambassador.Key]joinFailure // of the run before
	containers map[ambassador.Key]string      // the IDs of the ambassadors, running or not
	networks   map[string]*dockerNetwork      // nil for one that does not exist
	pods       []runtime.Pod                  // the newest information comes first
	attached   map[string]netip.Addr
}

// run syncs all ambassadors once. hasAny is false if there was nothing to do, and will be nothing without new specs.
func (as *ambassadorSync) run(
	ctx context.Context, specs map[ambassador.Key]ambassador.Spec, failed map[ambassador.Key]joinFailure,
	starting *runtime.Pod,
) (failures map[ambassador.Key]joinFailure, hasAny bool, _ error) {
	in := &syncInputs{specs: specs, failures: failed}
	if err := as.read(ctx, in, starting); err != nil {
		return nil, true, err
	}
	as.publishNames(in)
	as.addresses.release(in, time.Now())
	defer as.addresses.save()
	keys := as.keysOf(in)
	failures = map[ambassador.Key]joinFailure{}
	for _, key := range keys {
		err := as.syncOne(ctx, in, key)
		switch {
		case ctx.Err() != nil:
			return nil, true, context.Cause(ctx)
		case errors.Is(err, errJoinDelayed):
			failures[key] = failed[key]
		case err != nil:
			message := fmt.Sprintf("cannot join the Docker network %s: %v", key.Network, err)
			failures[key] = joinFailure{message, time.Now()}
		}
	}
	as.forwarder.retain(keys)
	as.stale = as.staleWarnings(in)
	return failures, len(keys) > 0, nil
}

// staleWarnings has a text for each service whose old address other containers may still use.
func (as *ambassadorSync) staleWarnings(in *syncInputs) map[ambassador.Key]string {
	warnings := map[ambassador.Key]string{}
	for _, e := range as.addresses.entries {
		if len(e.Stale) == 0 || !in.specs[e.Key].Joins {
			continue
		}
		on := in.networks[e.Network]
		current := on.find(func(other endpoint) bool { return other.id == e.Holder })
		if warning := as.addresses.staleWarning(e, on, clientsOf(current, e.Network)); warning != "" {
			warnings[e.Key] = warning
		}
	}
	return warnings
}

// clientsOf returns who has connected to an ambassador, which may be nil. If it cannot tell, the warning stays.
func clientsOf(e *endpoint, network string) []netip.Addr {
	if e == nil {
		return nil
	}
	ns, err := ambassador.Open(e.id, e.pid, network, e.address)
	if err != nil {
		return nil
	}
	defer ns.Close()
	clients, _ := ns.Clients()
	return clients
}

func (as *ambassadorSync) read(ctx context.Context, in *syncInputs, starting *runtime.Pod) error {
	// An engine that shuts down stops the ambassadors, and accepts no new connections. It will start them again.
	if err := as.engine.Reconnect(ctx); err != nil {
		return err
	}
	list, err := as.engine.List(ctx, labelAmbassador)
	if err != nil {
		return err
	}
	in.containers, in.networks = map[ambassador.Key]string{}, map[string]*dockerNetwork{}
	names := joinedIn(in.specs)
	for _, c := range list {
		key := keyIn(c.Labels[labelAmbassador])
		if key.Network != "" {
			in.containers[key], names[key.Network] = c.ID, true
		} else if err := as.helpers.Discard(ctx, c.ID); err != nil {
			return err
		}
	}
	for name := range names {
		if in.networks[name], err = as.inspector.inspect(ctx, name); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		return nil
	}
	if in.pods, err = as.pods(ctx); err != nil {
		return err
	}
	if starting != nil {
		in.pods = append([]runtime.Pod{*starting}, in.pods...)
	}
	in.attached, err = as.attached()
	return err
}

func (as *ambassadorSync) publishNames(in *syncInputs) {
	names := ForeignNames{}
	for name, n := range in.networks {
		if n != nil {
			names[name] = n.foreignNames(as.engine.Cluster)
		}
	}
	if as.observe != nil && !reflect.DeepEqual(names, as.names) {
		as.observe(names)
	}
	as.names = names
}

// keysOf returns the ambassadors that exist or may be needed. Those with a former address come first, lowest first.
func (as *ambassadorSync) keysOf(in *syncInputs) []ambassador.Key {
	keys := slices.Collect(maps.Keys(in.containers))
	for key, spec := range in.specs {
		if spec.Joins && in.containers[key] == "" {
			keys = append(keys, key)
		}
	}
	rank := func(key ambassador.Key) netip.Addr {
		if address := as.addresses.find(key).Address; address.IsValid() {
			return address
		}
		return netip.IPv6Unspecified() // after all IPv4 addresses
	}
	slices.SortFunc(keys, func(a, b ambassador.Key) int { return rank(a).Compare(rank(b)) })
	return keys
}

// sandboxesOf returns the connected sandboxes of a service.
func (in *syncInputs) sandboxesOf(key ambassador.Key) (found []runtime.Sandbox) {
	for _, p := range in.pods {
		isKnown := slices.ContainsFunc(found, func(s runtime.Sandbox) bool { return s.ID == p.Sandbox.ID })
		if isKeyOf(p.Pod, key) && p.Sandbox.Running && in.attached[p.Sandbox.ID] == p.Sandbox.IP && !isKnown {
			found = append(found, p.Sandbox)
		}
	}
	return found
}

var errJoinDelayed = errors.New("the last attempt has only just failed")

func (as *ambassadorSync) syncOne(ctx context.Context, in *syncInputs, key ambassador.Key) error {
	on, sandboxes := in.networks[key.Network], in.sandboxesOf(key)
	running := on.find(func(e endpoint) bool { return e.id == in.containers[key] && e.pid != 0 })
	s := ambassador.Situation{NetworkExists: on != nil, HasPods: len(sandboxes) > 0, IsRunning: running != nil}
	if spec, ok := in.specs[key]; ok {
		s.Spec = &spec
		s.IsCurrent = running != nil && running.labels[labelAmbassador] == labelFor(key, &spec)
		s.ComposeRuns = on.composeContainer(key, spec.Project) != nil
		if spec.Joins && as.followAddress(key, &spec, on, running) {
			s.IsCurrent = false
		}
	}
	if running != nil {
		linked, err := as.link(ctx, in, key, *running, nil)
		s.HasLinks = linked > 0
		s.IsRunning = !errors.Is(err, errAmbassadorGone)
	}
	if !s.IsRunning {
		as.forwarder.remove(key) // its namespace must end now, even if it cannot be replaced
	}
	switch ambassador.Decide(s) {
	case ambassador.Remove:
		return as.remove(ctx, in, key)
	case ambassador.Replace:
		started, err := as.replace(ctx, in, key, s.Spec, running)
		if err != nil {
			return err
		}
		running = &started
	}
	if s.Spec == nil {
		return nil
	}
	_, err := as.link(ctx, in, key, *running, sandboxes)
	return err
}

// followAddress updates the address book. It reports whether running, which may be nil, has the wrong address.
func (as *ambassadorSync) followAddress(
	key ambassador.Key, spec *ambassador.Spec, on *dockerNetwork, running *endpoint,
) (isWrong bool) {
	entry := as.addresses.open(key, spec.Project, spec.Names)
	switch old := on.composeContainer(key, spec.Project); {
	case old != nil:
		entry.Address, entry.Holder = old.address.Addr(), old.id
		entry.Stale = nil
	case running == nil:
	case !spec.Static.IsValid() && as.addresses.shouldReturn(entry, on, running, time.Now()):
		return true
	default:
		as.addresses.record(entry, on, running, time.Now())
	}
	return false
}

func (as *ambassadorSync) remove(ctx context.Context, in *syncInputs, key ambassador.Key) error {
	defer as.forwarder.remove(key) // until then, LeaveNetworks waits
	id := in.containers[key]
	if id == "" {
		return nil
	}
	in.networks[key.Network].forget(id)
	return as.helpers.Discard(ctx, id)
}

// replace starts an ambassador in place of running, which may be nil.
func (as *ambassadorSync) replace(
	ctx context.Context, in *syncInputs, key ambassador.Key, spec *ambassador.Spec, running *endpoint,
) (endpoint, error) {
	on, entry := in.networks[key.Network], as.addresses.find(key)
	if err := on.checkJoin(as.engine.Cluster, spec.Static); err != nil {
		return endpoint{}, err
	}
	if time.Since(in.failures[key].at) < joinRetryDelay {
		return endpoint{}, errJoinDelayed
	}
	if err := as.noteStoppedCompose(ctx, entry); err != nil {
		return endpoint{}, err
	}
	if err := as.remove(ctx, in, key); err != nil {
		return endpoint{}, err
	}
	id, err := as.startAmbassador(ctx, key, spec, on, as.addresses.choose(entry, on))
	if err != nil {
		return endpoint{}, err
	}
	started, err := as.inspector.inspectEndpoint(ctx, id, key.Network)
	if err != nil {
		return endpoint{}, err
	}
	on.endpoints = append(on.endpoints, started)
	if on.composeContainer(key, spec.Project) != nil {
		return started, nil // the others know the address of Compose's container until that stops
	}
	if running != nil && time.Since(running.started) > unnoticedFor {
		as.addresses.record(entry, on, running, time.Now())
	}
	as.addresses.record(entry, on, &started, time.Now())
	return started, nil
}

var errAmbassadorGone = errors.New("its ambassador container has stopped")

// link adds the missing links to some sandboxes, removes those to sandboxes that have ended, and counts the rest.
func (as *ambassadorSync) link(
	ctx context.Context, in *syncInputs, key ambassador.Key, e endpoint, sandboxes []runtime.Sandbox,
) (int, error) {
	ns, err := ambassador.Open(e.id, e.pid, key.Network, e.address)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errAmbassadorGone, err)
	}
	defer ns.Close()
	links, err := ns.Links()
	if err != nil {
		return 0, err
	}
	for pod, sandbox := range links {
		if id, _, _ := strings.Cut(sandbox, " "); in.attached[id] != pod {
			delete(links, pod)
			err = errors.Join(err, ns.Unlink(pod))
		}
	}
	for _, s := range sandboxes {
		err = errors.Join(err, linkSandbox(ns, s, links))
	}
	linked := slices.SortedFunc(maps.Keys(links), netip.Addr.Compare)
	return len(linked), errors.Join(err, as.forwarder.set(ctx, key, e, linked))
}

// linkSandbox links a sandbox unless it is in links, and adds it there.
func linkSandbox(ns *ambassador.Namespace, s runtime.Sandbox, links map[netip.Addr]string) error {
	name := s.ID + " " + strconv.Itoa(s.PID) // a restarted sandbox has the same ID, but a new namespace
	if links[s.IP] == name {
		return nil
	}
	podNS, err := host.OpenNetNS(s.ID, s.PID)
	if err != nil {
		return nil // it has ended since it was listed
	}
	defer podNS.Close()
	delete(links, s.IP)
	if err := ns.Link(podNS, s.IP, name); err != nil {
		return err
	}
	links[s.IP] = name
	return nil
}

// forwarder chooses the Pods to which each ambassador sends connections. It never waits for the engine, so a stopping
// Pod is taken out in time. The zero value is ready. Safe for concurrent use.
type forwarder struct {
	watch namespaceWatcher // may be nil

	mu      sync.Mutex
	specs   map[ambassador.Key]ambassador.Spec // guarded by mu
	running map[ambassador.Key]*forwarding     // guarded by mu
}

type forwarding struct {
	ambassador      endpoint
	linked, targets []netip.Addr
	isWritten       bool
	mayHold         bool   // the ambassador may have rules that hold connections
	stopWatching    func() // may be nil
}

// namespaceWatcher watches the network namespace that open returns, until stop is called. Neither function may block.
type namespaceWatcher = func(open func() (*os.File, error)) (stop func())

// setSpecs ignores errors: the next sync tries again, and reports them.
func (f *forwarder) setSpecs(ctx context.Context, specs map[ambassador.Key]ambassador.Spec) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.specs = specs
	for key := range f.running {
		_ = f.write(ctx, key)
	}
}

func (f *forwarder) set(ctx context.Context, key ambassador.Key, e endpoint, linked []netip.Addr) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running == nil {
		f.running = map[ambassador.Key]*forwarding{}
	}
	if old := f.running[key]; old == nil || old.ambassador.id != e.id || old.ambassador.pid != e.pid {
		f.forget(key)
		f.running[key] = &forwarding{ambassador: e}
		if f.watch != nil {
			f.running[key].stopWatching = f.watch(func() (*os.File, error) { return host.OpenNetNS(e.id, e.pid) })
		}
	}
	f.running[key].linked = linked
	return f.write(ctx, key)
}

// write updates the rules of an ambassador. The caller holds mu.
func (f *forwarder) write(ctx context.Context, key ambassador.Key) error {
	spec, current := f.specs[key], f.running[key]
	targets := spec.Targets(current.linked)
	isCurrent := current.isWritten && slices.Equal(targets, current.targets)
	current.mayHold = current.mayHold || len(spec.Held) > 0
	if isCurrent && !current.mayHold {
		return nil
	}
	ns, err := ambassador.Open(current.ambassador.id, current.ambassador.pid, key.Network, current.ambassador.address)
	if err != nil {
		return err
	}
	defer ns.Close()
	if !isCurrent {
		err = ns.Forward(ctx, targets)
		current.targets, current.isWritten = targets, err == nil
	}
	if err == nil && current.mayHold { // only now, because a connection that is released needs its target
		err = ns.Hold(ctx, spec.Held)
		current.mayHold = err != nil || len(spec.Held) > 0
	}
	return err
}

func (f *forwarder) remove(key ambassador.Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forget(key)
}

// forget releases an ambassador, if there is one. The caller holds mu.
func (f *forwarder) forget(key ambassador.Key) {
	if old := f.running[key]; old != nil && old.stopWatching != nil {
		old.stopWatching()
	}
	delete(f.running, key)
}

// retain forgets the ambassadors that somebody else has removed.
func (f *forwarder) retain(keys []ambassador.Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key := range f.running {
		if !slices.Contains(keys, key) {
			f.forget(key)
		}
	}
}

func (f *forwarder) isEmpty() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.running) == 0
}
