// Package networks keeps Compose services on Docker's own networks, by running their ambassadors. Start at External.
package networks

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/dockerjoin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// joinRetryDelay is the pause after a failure to join a network.
	joinRetryDelay = 5 * time.Second
	// joinResyncPeriod is how often the networks are inspected without an event.
	joinResyncPeriod = 30 * time.Second
	// resubscribeDelay is the pause after the engine's events have ended.
	resubscribeDelay = time.Second
)

// ForeignNames has the addresses of other containers, by Docker network and name.
type ForeignNames = map[string]map[string][]netip.Addr

// External keeps the Pods of Compose services on the Docker networks that they call external. See package
// ambassador. It does nothing before SetAmbassadors.
type External struct {
	engine *engine.Client
	wake   wakeup.Signal
	turn   chan struct{}   // holds a token during a sync
	syncer *ambassadorSync // guarded by turn

	mu       sync.Mutex
	specs    map[ambassador.Key]ambassador.Spec // never modified; nil until it is known; guarded by mu
	failures map[ambassador.Key]joinFailure     // never modified; guarded by mu
	existing []string                           // the sorted names of the networks that Docker has; guarded by mu
	hasAny   bool                               // an ambassador may exist; guarded by mu
	stale    map[ambassador.Key]string          // see ambassadorSync; never modified; guarded by mu
	applied  map[types.NamespacedName]string    // see digestsOf; nil before the first sync; guarded by mu

	forwarder     forwarder
	StatusChanged wakeup.Signal
}

// joinFailure says why a service is not on a network.
type joinFailure struct {
	message string
	at      time.Time
}

// Pods tells where the node's Pods are.
type Pods struct {
	List      func(context.Context) ([]runtime.Pod, error)
	Addresses func() (map[string]netip.Addr, error) // of the sandboxes
}

// New returns an External that keeps the addresses of services in dataDir.
func New(e *engine.Client, helpers *helper.Containers, pods Pods, dataDir string) *External {
	en := &External{
		engine: e,
		wake:   wakeup.New(),
		turn:   make(chan struct{}, 1),
		hasAny: true,

		StatusChanged: wakeup.New(),
	}
	en.syncer = &ambassadorSync{
		helpers:   helpers,
		engine:    e,
		inspector: networkInspector{engine: e, known: map[string]map[string]endpoint{}},
		forwarder: &en.forwarder,
		pods:      pods.List,
		attached:  pods.Addresses,
		addresses: loadAddressBook(filepath.Join(dataDir, addressBookFile), e.Cluster, e.Log),
	}
	return en
}

// SetAmbassadors says what the services ask of their networks. When it returns, new connections go to the Pods that
// specs prefers. It never waits for the engine.
func (en *External) SetAmbassadors(ctx context.Context, specs map[ambassador.Key]ambassador.Spec) {
	en.mu.Lock()
	hasChanged := !reflect.DeepEqual(en.specs, specs)
	en.specs = specs
	en.mu.Unlock()
	en.forwarder.setSpecs(ctx, specs) // it also renews holds
	if hasChanged {
		en.wake.Send()
	}
}

// ObserveForeignNames makes each sync pass changed names to observe. It must be called before SetAmbassadors.
func (en *External) ObserveForeignNames(observe func(ForeignNames)) {
	en.syncer.observe = observe
}

// WatchAmbassadors passes the network namespace of each ambassador to watch, for as long as the ambassador runs. It
// must be called before SetAmbassadors.
func (en *External) WatchAmbassadors(watch namespaceWatcher) { en.forwarder.watch = watch }

// RunAmbassadors follows the engine's networks until ctx is done.
func (en *External) RunAmbassadors(ctx context.Context) error {
	var g errgroup.Group
	isWatching := false
	for delay := joinResyncPeriod; ; {
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-en.wake:
		case <-time.After(delay):
		}
		if !isWatching && len(en.joinedNetworks()) > 0 {
			isWatching = true
			g.Go(func() error { return en.watch(ctx) })
		}
		if err := en.noteRunningCompose(ctx); err != nil {
			en.engine.Log.Debug("cannot list the containers of Compose", "err", err)
		}
		delay = joinResyncPeriod
		if err := en.sync(ctx, nil); err != nil || en.isFailing() {
			en.engine.Log.Debug("cannot join all Docker networks", "err", err, "again", joinRetryDelay)
			delay = joinRetryDelay
		}
	}
}

func (en *External) noteRunningCompose(ctx context.Context) error {
	if err := en.takeTurn(ctx); err != nil {
		return err
	}
	defer en.endTurn()
	en.mu.Lock()
	specs := en.specs
	en.mu.Unlock()
	if specs == nil {
		return nil
	}
	return en.syncer.noteRunningCompose(ctx, specs)
}

func (en *External) takeTurn(ctx context.Context) error {
	select {
	case en.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (en *External) endTurn() { <-en.turn }

// watch requests a sync whenever a network or its containers change.
func (en *External) watch(ctx context.Context) error {
	for en.followEvents(ctx); backoff.Sleep(ctx, resubscribeDelay); {
		en.followEvents(ctx)
	}
	return nil
}

func (en *External) followEvents(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	filter := filters.NewArgs(
		filters.Arg("type", string(events.NetworkEventType)), filters.Arg("type", string(events.ContainerEventType)),
	)
	for _, action := range []events.Action{
		events.ActionCreate, events.ActionDestroy, events.ActionConnect, events.ActionDisconnect, events.ActionRename,
	} {
		filter.Add("event", string(action))
	}
	options := events.ListOptions{Filters: filter, Since: engine.Timestamp(time.Now())}
	messages, errs := en.engine.API().Events(ctx, options)
	en.wake.Send() // events may have been missed
	for {
		select {
		case m := <-messages:
			isJoined := m.Type == events.NetworkEventType && en.joinedNetworks()[m.Actor.Attributes["name"]]
			if isJoined || m.Action == events.ActionRename && m.Actor.Attributes[engine.LabelCluster] == "" {
				en.wake.Send()
			}
		case <-errs:
			return
		}
	}
}

func (en *External) joinedNetworks() map[string]bool {
	en.mu.Lock()
	defer en.mu.Unlock()
	return joinedIn(en.specs)
}

func joinedIn(specs map[ambassador.Key]ambassador.Spec) map[string]bool {
	names := map[string]bool{}
	for key, spec := range specs {
		if spec.Joins {
			names[key.Network] = true
		}
	}
	return names
}

// isFailing reports whether something needs another look, although the engine may have no event for it.
func (en *External) isFailing() bool {
	en.mu.Lock()
	defer en.mu.Unlock()
	return len(en.failures) > 0 || len(en.stale) > 0
}

// sync brings all ambassadors up to date. starting may be nil. The error is that of reading the current state.
func (en *External) sync(ctx context.Context, starting *runtime.Pod) error {
	if err := en.takeTurn(ctx); err != nil {
		return err
	}
	defer en.endTurn()
	en.mu.Lock()
	specs, failures := en.specs, en.failures
	isNeeded := specs != nil && (en.hasAny || len(joinedIn(specs)) > 0 || len(failures) > 0)
	en.mu.Unlock()
	if !isNeeded {
		return nil
	}
	failures, hasAny, err := en.syncer.run(ctx, specs, failures, starting)
	en.mu.Lock()
	defer en.mu.Unlock()
	en.hasAny = hasAny || err != nil
	if err != nil {
		return err
	}
	existing := slices.Sorted(maps.Keys(en.syncer.names))
	sameFailures := maps.EqualFunc(en.failures, failures, func(a, b joinFailure) bool { return a.message == b.message })
	applied := digestsOf(specs, failures)
	sameJoins := en.applied != nil && maps.Equal(en.applied, applied) && maps.Equal(en.stale, en.syncer.stale)
	if !sameFailures || !sameJoins || !slices.Equal(en.existing, existing) {
		en.StatusChanged.Send()
	}
	en.failures, en.existing = failures, existing
	en.applied, en.stale = applied, en.syncer.stale
	return nil
}

// digestsOf returns the message of dockerjoin.Condition for each service that joins a network, or cannot leave one.
func digestsOf(
	specs map[ambassador.Key]ambassador.Spec, failures map[ambassador.Key]joinFailure,
) map[types.NamespacedName]string {
	joins := map[types.NamespacedName]map[string]dockerjoin.Join{}
	for key, spec := range specs {
		if !spec.Joins {
			continue
		}
		service := types.NamespacedName{Namespace: key.Namespace, Name: key.Service}
		if joins[service] == nil {
			joins[service] = map[string]dockerjoin.Join{}
		}
		joins[service][key.Network] = spec.Join
	}
	digests := map[types.NamespacedName]string{}
	for service, byNetwork := range joins {
		digests[service] = dockerjoin.Digest(byNetwork)
	}
	for key := range failures {
		digests[types.NamespacedName{Namespace: key.Namespace, Name: key.Service}] = dockerjoin.Failed
	}
	return digests
}

// DescribeJoins fills in what a running sandbox reports about Docker's networks.
func (en *External) DescribeJoins(p *corev1.Pod, s *runtime.Sandbox) {
	service := types.NamespacedName{Namespace: p.Namespace, Name: p.Labels[object.ComposeServiceLabel]}
	if service.Name == "" {
		return
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	if en.applied == nil {
		return
	}
	s.HasDockerNetwork, s.JoinError = en.hasNetwork(p), joinErrorIn(en.failures, p)
	s.AppliedJoins = cmp.Or(en.applied[service], dockerjoin.Digest(nil))
	s.AddressWarning = textsOf(en.stale, p, func(warning string) string { return warning })
}

func isKeyOf(p *corev1.Pod, key ambassador.Key) bool {
	return key.Namespace == p.Namespace && key.Service == p.Labels[object.ComposeServiceLabel] && !p.Spec.HostNetwork
}

// JoinNetworks connects a sandbox before a container starts in it. It returns a *runtime.WaitError if that fails.
func (en *External) JoinNetworks(ctx context.Context, p *corev1.Pod, s runtime.Sandbox) error {
	en.mu.Lock()
	specs := en.specs
	en.mu.Unlock()
	joins := func(key ambassador.Key) bool { return specs[key].Joins && isKeyOf(p, key) }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(specs)), joins) {
		return nil
	}
	if err := en.sync(ctx, &runtime.Pod{Pod: p, Sandbox: s}); err != nil {
		return err
	}
	if message := en.joinError(p); message != "" {
		return &runtime.WaitError{Reason: dockeropts.WaitingForNetwork, Message: message}
	}
	return nil
}

// LeaveNetworks follows the end of a sandbox. It removes the ambassador of a removed service immediately, because
// Compose may be about to start that service again.
func (en *External) LeaveNetworks(ctx context.Context) {
	if en.forwarder.isEmpty() {
		return
	}
	if err := en.sync(ctx, nil); err != nil {
		en.wake.Send()
	}
}

// hasNetwork reports whether Docker has one of the networks that a Pod joins. The caller holds mu.
func (en *External) hasNetwork(p *corev1.Pod) bool {
	for _, name := range en.existing {
		key := ambassador.Key{Namespace: p.Namespace, Service: p.Labels[object.ComposeServiceLabel], Network: name}
		if en.specs[key].Joins && isKeyOf(p, key) {
			return true
		}
	}
	return false
}

// joinError says why a Pod is not on all its networks, or returns "".
func (en *External) joinError(p *corev1.Pod) string {
	en.mu.Lock()
	defer en.mu.Unlock()
	return joinErrorIn(en.failures, p)
}

func joinErrorIn(failures map[ambassador.Key]joinFailure, p *corev1.Pod) string {
	return textsOf(failures, p, func(f joinFailure) string { return f.message })
}

// textsOf joins the texts about the networks of a Pod.
func textsOf[T any](all map[ambassador.Key]T, p *corev1.Pod, textOf func(T) string) string {
	var messages []string
	for key, value := range all {
		if isKeyOf(p, key) {
			messages = append(messages, textOf(value))
		}
	}
	slices.Sort(messages)
	return strings.Join(messages, "; ")
}
