package compose

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/retention"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// renameRetry is the delay after a failed rename. The namer does not react to the removal of somebody else's
	// container, because Compose frees a name for an instant whenever it recreates one.
	renameRetry = 5 * time.Second
	// nameReservation is how long a name waits for the next container of its service. Otherwise another service could
	// take it during an update, and scripts would reach the wrong database.
	nameReservation = 15 * time.Minute
)

// containerNamer gives the containers of Compose services the names in their Services. Names pass from one Pod to the
// next, so one loop renames the containers of all workers. assignNames decides.
type containerNamer struct {
	*hook.Node
	rt   runtime.Namer
	wake wakeup.Signal

	mu       sync.Mutex
	relist   relistResult                          // the newest; guarded by mu
	services map[types.NamespacedName]namedService // nil until they are known; replaced, not changed; guarded by mu
	results  map[types.UID]assignedNames           // replaced, not changed; guarded by mu

	// The rest belongs to run.
	fence   uint64                   // the first relist that shows all renames
	holders map[string]nameHolder    // by name
	failed  map[string]renameFailure // by container ID
}

type relistResult struct {
	Number uint64
	Pods   []runtime.Pod
}

// assignedNames holds the names of one Pod, by container.
type assignedNames = map[string]dockeropts.AssignedName

// namedService is what the namer needs of a Service.
type namedService struct {
	selector labels.Set
	names    dockeropts.ContainerNames
}

// nameHolder is the service whose container has had a name last, and when.
type nameHolder struct {
	service types.NamespacedName
	at      time.Time
}

type renameFailure struct {
	alias   string
	err     error
	retryAt time.Time
}

func newContainerNamer(node *hook.Node, rt runtime.Namer) *containerNamer {
	holders := map[string]nameHolder{}
	for name, service := range node.Checkpoint.ReservedNames() {
		holders[name] = nameHolder{service, time.Now()}
	}
	return &containerNamer{
		Node:    node,
		rt:      rt,
		wake:    wakeup.New(),
		holders: holders,
		failed:  map[string]renameFailure{},
	}
}

func (n *containerNamer) feature() hook.Feature {
	return hook.Feature{
		Tasks: []hook.Task{n.run},
		Servers: hook.Servers{
			Response: func(*nodeproto.PodsResponse) { n.wake.Send() }, // a terminating Pod gives up its names
			Network:  &routing.Subscriber{Name: "names of containers", Apply: n.followServices},
		},
		Observer:  hook.Observer{Relisted: n.observeRelist},
		PodStatus: []hook.PodStatus{{Condition: dockeropts.ContainerNamesCondition, IsVerbatim: true, Add: n.addNames}},
	}
}

func (n *containerNamer) followServices(
	_ context.Context, network *nodeproto.Network, changed nodeproto.NetworkChange,
) error {
	if changed.Full || n.isAffected(network, changed.Services) {
		n.setServices(network.Services)
	}
	return nil
}

// isAffected reports whether the change of a Service matters to the namer.
func (n *containerNamer) isAffected(network *nodeproto.Network, changed []types.NamespacedName) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, key := range changed {
		now, before := namedServiceOf(network.Services[key]), n.services[key]
		if now.names != before.names || !maps.Equal(now.selector, before.selector) {
			return true
		}
	}
	return false
}

// namedServiceOf returns the zero value for a Service that is nil, has no names for containers, or is only retained.
func namedServiceOf(svc *corev1.Service) namedService {
	if !dockeropts.HasServiceNames(svc) || retention.IsRetained(svc) {
		return namedService{}
	}
	names, _ := dockeropts.ServiceNamesOf(svc) // servers have validated them
	if names.Containers == (dockeropts.ContainerNames{}) {
		return namedService{}
	}
	return namedService{svc.Spec.Selector, names.Containers}
}

func (n *containerNamer) setServices(all map[types.NamespacedName]*corev1.Service) {
	services := map[types.NamespacedName]namedService{}
	for key, svc := range all {
		if service := namedServiceOf(svc); len(service.selector) > 0 {
			services[key] = service
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.services = services
	n.wake.Send()
}

// observeRelist takes a relist that the workers have got.
func (n *containerNamer) observeRelist(number uint64, pods []runtime.Pod) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.relist = relistResult{Number: number, Pods: pods}
	n.wake.Send()
}

// run renames containers until ctx is done.
func (n *containerNamer) run(ctx context.Context) error {
	var retry <-chan time.Time
	for n.wake.WaitOr(ctx, retry) {
		n.mu.Lock()
		relist, services := n.relist, n.services
		n.mu.Unlock()
		retry = nil
		if services == nil || relist.Number == 0 || relist.Number < n.fence {
			continue
		}
		n.sync(ctx, relist.Pods, services)
		if len(n.failed) > 0 {
			retry = time.After(renameRetry)
		}
	}
	return nil
}

// sync frees the names that must pass to other containers, gives them out, and tells the workers the result.
func (n *containerNamer) sync(ctx context.Context, pods []runtime.Pod, services map[types.NamespacedName]namedService) {
	maps.DeleteFunc(n.failed, func(_ string, f renameFailure) bool { return !time.Now().Before(f.retryAt) })
	desired := map[types.UID]hook.Pod{}
	results := map[types.UID]assignedNames{}
	for _, pod := range n.Pods() {
		if composeview.ServiceIn(pod.Pod, "") != nil {
			desired[pod.UID], results[pod.UID] = pod, assignedNames{}
		}
	}
	var candidates []nameCandidate
	for _, p := range pods {
		if pod, ok := desired[p.Pod.UID]; ok && !pod.IsTerminating {
			candidates = append(candidates, nameCandidates(pod, p.Containers, services)...)
		}
	}
	assigned := assignNames(candidates, n.reserveNames(candidates, services))
	isBusy := n.dropAliases(ctx, pods, assigned)
	for _, c := range candidates {
		name, hasName := assigned[c.ID]
		if hasName && !isBusy[name.Name] && n.give(ctx, desired[c.pod].Pod, &c.Container, &name) {
			results[c.pod][c.Name] = name
		}
	}
	n.setResults(results)
}

// ReserveNames returns the service for each name that one has now, or has had recently and still wants.
func (n *containerNamer) reserveNames(
	candidates []nameCandidate, services map[types.NamespacedName]namedService,
) map[string]types.NamespacedName {
	for _, c := range candidates {
		if c.names.Has(c.Alias) {
			n.holders[c.Alias] = nameHolder{c.service, time.Now()}
		}
	}
	maps.DeleteFunc(n.holders, func(name string, h nameHolder) bool {
		return time.Since(h.at) > nameReservation || !services[h.service].names.Has(name)
	})
	reserved := map[string]types.NamespacedName{}
	for name, h := range n.holders {
		reserved[name] = h.service
	}
	n.Checkpoint.ReserveNames(reserved) // a prune after a reboot removes the containers that would tell
	return reserved
}

// dropAliases frees names. It returns those that it could not free.
func (n *containerNamer) dropAliases(
	ctx context.Context, pods []runtime.Pod, assigned map[string]dockeropts.AssignedName,
) (isBusy map[string]bool) {
	isBusy = map[string]bool{}
	for _, p := range pods {
		for i := range p.Containers {
			if c := &p.Containers[i]; mustDropAlias(c, assigned) && n.setAlias(ctx, c.ID, "") != nil {
				isBusy[c.Alias] = true
			}
		}
	}
	return isBusy
}

// give renames a container, or records in name who is in the way. It returns false after any other failure.
func (n *containerNamer) give(
	ctx context.Context, pod *corev1.Pod, c *runtime.Container, name *dockeropts.AssignedName,
) bool {
	if name.HeldBy != "" || c.Alias == name.Name {
		return true
	}
	_, hasFailed := n.failed[c.ID]
	err := n.setAlias(ctx, c.ID, name.Name)
	if errors.Is(err, runtime.ErrNameInUse) {
		name.HeldBy = dockeropts.HeldByContainer
		return true
	}
	if err != nil && !hasFailed && ctx.Err() == nil && !errors.Is(err, runtime.ErrNotFound) {
		message := "Cannot name the container " + name.Name + ": " + err.Error()
		n.Events.Warning(pod, c.Name, "FailedRename", message)
	}
	return err == nil
}

// setAlias renames a container, unless that has just failed.
func (n *containerNamer) setAlias(ctx context.Context, id, alias string) error {
	if f, hasFailed := n.failed[id]; hasFailed && f.alias == alias {
		return f.err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, runtime.CallTimeout, runtime.ErrTimeout)
	defer cancel()
	err := n.rt.SetAlias(ctx, id, alias)
	if err != nil {
		n.failed[id] = renameFailure{alias, err, time.Now().Add(renameRetry)}
	}
	if !errors.Is(err, runtime.ErrNameInUse) {
		n.fence = n.Relist()
	}
	return err
}

// nameCandidates returns the candidates among the Pod's instances, which are listed the oldest first.
func nameCandidates(
	pod hook.Pod, instances []runtime.Container, services map[types.NamespacedName]namedService,
) (candidates []nameCandidate) {
	newest := map[string]runtime.Container{}
	for _, inst := range instances {
		if inst.State != runtime.Created || inst.Restarted { // the engine does not respond about one that is starting
			newest[inst.Name] = inst
		}
	}
	for c := range podspec.Containers(&pod.Spec) {
		key := types.NamespacedName{Namespace: pod.Namespace, Name: c.Name}
		inst, exists := newest[c.Name]
		service, isNamed := services[key]
		if exists && isNamed && labels.SelectorFromValidatedSet(service.selector).Matches(labels.Set(pod.Labels)) {
			candidates = append(candidates, nameCandidate{inst, pod.UID, key, service.names, pod.IsFinished})
		}
	}
	return candidates
}

// setResults has the names reported that have changed.
func (n *containerNamer) setResults(results map[types.UID]assignedNames) {
	n.mu.Lock()
	before := n.results
	n.results = results
	n.mu.Unlock()
	for uid, names := range results {
		if before[uid] == nil || !maps.Equal(before[uid], names) {
			n.Sync(uid)
		}
	}
}

// addNames adds the condition with the names of the containers. It stays as it was until the namer has run.
func (n *containerNamer) addNames(p *hook.PodState, s *hook.Status) {
	n.mu.Lock()
	names := n.results[p.Pod.UID]
	n.mu.Unlock()
	if names == nil {
		names = dockeropts.AssignedNames(&corev1.Pod{Status: *p.LastStatus})
	}
	if len(names) > 0 {
		s.AddRecord(dockeropts.ContainerNamesCondition, dockeropts.ContainerNamesRecord.Encode(names))
	}
}
