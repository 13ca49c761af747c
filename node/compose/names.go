package compose

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// nameCandidate is the newest instance of a container whose Service has names for it, in a Pod that is not terminating.
type nameCandidate struct {
	runtime.Container
	pod        types.UID
	service    types.NamespacedName
	names      dockeropts.ContainerNames
	isFinished bool // its Pod is
}

// assignNames returns the name that each candidate should have, by ID. Some get none. reserved has the names that only
// one service may get.
func assignNames(
	candidates []nameCandidate, reserved map[string]types.NamespacedName,
) map[string]dockeropts.AssignedName {
	byService := map[types.NamespacedName][]nameCandidate{}
	var services []types.NamespacedName // of two that want a free name, the one with the older container gets it
	for _, c := range slices.SortedStableFunc(slices.Values(candidates), compareAge) {
		if byService[c.service] == nil {
			services = append(services, c.service)
		}
		byService[c.service] = append(byService[c.service], c)
	}
	owners := map[string]types.NamespacedName{}
	maps.Copy(owners, reserved)
	assigned := map[string]dockeropts.AssignedName{}
	for _, service := range services {
		for id, name := range assignWithinService(byService[service]) {
			owners[name] = cmp.Or(owners[name], service)
			assigned[id] = dockeropts.AssignedName{Name: name}
			if owners[name] != service {
				assigned[id] = dockeropts.AssignedName{Name: name, HeldBy: dockeropts.HeldByService}
			}
		}
	}
	return assigned
}

func compareAge(a, b nameCandidate) int { return a.Created.Compare(b.Created) }

// assignWithinService returns names by ID, for the candidates of one service, the oldest first. A container keeps its
// name, also while it crashes. If all Pods have finished, the newest has the name, so that `docker logs` shows the last
// run.
func assignWithinService(all []nameCandidate) map[string]string {
	active := slices.DeleteFunc(slices.Clone(all), func(c nameCandidate) bool { return c.isFinished })
	if len(active) == 0 {
		active = all[len(all)-1:]
	}
	free := active[0].names.First(len(active))
	assigned := map[string]string{}
	for _, c := range active {
		if i := slices.Index(free, c.Alias); i >= 0 {
			assigned[c.ID], free = c.Alias, slices.Delete(free, i, i+1)
		}
	}
	for _, c := range active {
		if assigned[c.ID] == "" && len(free) > 0 {
			assigned[c.ID], free = free[0], free[1:]
		}
	}
	return assigned
}

// mustDropAlias reports whether a container should have another name, or has that of another container. All others keep
// their names: after a rebuild, the node may not know their Services yet.
func mustDropAlias(c *runtime.Container, assigned map[string]dockeropts.AssignedName) bool {
	if c.Alias == "" {
		return false
	}
	if own, hasName := assigned[c.ID]; hasName {
		return own.Name != c.Alias
	}
	for _, other := range assigned {
		if other.Name == c.Alias && other.HeldBy == "" {
			return true
		}
	}
	return false
}
