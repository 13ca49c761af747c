package podcontrol

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The loader has checked that the Inventories of a commit form no cycle.

// inApplication searches the earlier hooks and waves of the waiter's application, and what that application waits for.
func (s *waitSearch) inApplication() *wait {
	inventory := tables.InventoryOf(s, s.waiter)
	if inventory == nil {
		return nil
	}
	s.started, s.finished = map[*object.Inventory]bool{}, map[*object.Inventory]bool{}
	s.stages = map[string]object.Stage{}
	statuses := releases.Statuses(inventory)
	members := s.currentMembers(inventory, statuses)
	waiter := memberOf(members, s.waiter)
	if statuses[waiter.Release].Phase == releases.New {
		return &wait{id: tables.IDOf(inventory), until: untilNodesReport, application: inventory}
	}
	for i := range members {
		if m := &members[i]; inventory.Spec.Precedes(m, waiter) {
			if why := s.awaitMember(m); why != nil {
				return why
			}
		}
	}
	if inventory.Spec.HasWaves() && !waiter.Hook {
		if why := s.awaitChildren(state.KeyOf(inventory).String(), waiter.Stage); why != nil {
			return why
		}
	}
	return s.awaitStart(inventory)
}

func idOfMember(m *object.Member) tables.WorkloadID {
	return tables.WorkloadID{Kind: m.Kind, Key: state.Key{Namespace: m.Namespace, Name: m.Name}}
}

// memberOf returns the entry of a workload, which must be among members.
func memberOf(members []object.Member, id tables.WorkloadID) *object.Member {
	return &members[slices.IndexFunc(members, func(m object.Member) bool { return idOfMember(&m) == id })]
}

// currentMembers returns the members of an application. The hooks of a release without a previous version have their
// phase in an install.
func (s *waitSearch) currentMembers(inventory *object.Inventory, statuses map[string]releases.Status) []object.Member {
	members := inventory.Spec.Workloads
	differs := func(m object.Member) bool { return m.Hook && m.InstallPhase != m.Stage.Phase }
	if !slices.ContainsFunc(members, differs) {
		return members
	}
	isUpgrade := func(release string) bool { return statuses[release].Phase == releases.Installed }
	if inventory.Spec.Kind == object.ArgoApplicationKind {
		changed := s.changedReleases(members)
		isUpgrade = func(release string) bool { return changed[release] }
	}
	members = slices.Clone(members)
	for i := range members {
		if m := &members[i]; m.Hook && !isUpgrade(m.Release) {
			m.Stage.Phase = m.InstallPhase
		}
	}
	return members
}

// changedReleases returns the releases in which a workload that serves has changed since it was created.
func (s *waitSearch) changedReleases(members []object.Member) map[string]bool {
	changed := map[string]bool{}
	for i := range members {
		if m := &members[i]; !m.Hook && m.Kind != "Job" {
			if workload, rollout := s.rolloutOf(idOfMember(m)); rollout.Available > 0 && workload.GetGeneration() > 1 {
				changed[m.Release] = true
			}
		}
	}
	return changed
}

// awaitMember is awaitSource for a member. A suspended Job makes others wait only if it is a hook or has a wave.
func (s *waitSearch) awaitMember(m *object.Member) *wait {
	id := idOfMember(m)
	if m.Kind != "Job" {
		return s.awaitRollout(id)
	}
	if releases.SkipReason(s, id.Key) != "" {
		return nil
	}
	source := tables.JobSource(s, id.Key)
	if _, rollout := s.rolloutOf(id); source == nil || rollout.Paused && !m.Staged {
		return nil
	}
	return s.awaitSource(source)
}

// awaitStart searches what all workloads of an application wait for: its dependencies, the earlier waves of its
// parent, and what the parent waits for.
func (s *waitSearch) awaitStart(inventory *object.Inventory) *wait {
	if inventory == nil || s.started[inventory] {
		return nil
	}
	s.started[inventory] = true
	spec := &inventory.Spec
	for _, dependency := range spec.DependsOn {
		if why := s.awaitFinish(tables.Inventory(s, dependency)); why != nil {
			return why
		}
	}
	parent := tables.Inventory(s, spec.Parent)
	if spec.HasWaves() && (parent == nil || parent.Spec.HasWaves()) {
		if why := s.awaitWaves(spec.Parent, parent, object.Stage{Wave: spec.Wave}); why != nil {
			return why
		}
	}
	return s.awaitStart(parent)
}

// awaitWaves searches what a parent declares before a stage. parent is nil for the applications below --path.
func (s *waitSearch) awaitWaves(ref string, parent *object.Inventory, stage object.Stage) *wait {
	if searched, ok := s.stages[ref]; ok && stage.Compare(searched) <= 0 {
		return nil
	}
	s.stages[ref] = stage
	if why := s.awaitChildren(ref, stage); why != nil || parent == nil {
		return why
	}
	return s.awaitMembers(parent, func(m *object.Member) bool { return !m.Hook && m.Stage.Compare(stage) < 0 })
}

// awaitChildren searches the Argo CD applications that a parent declares before a stage.
func (s *waitSearch) awaitChildren(parent string, stage object.Stage) *wait {
	for child := range state.ListBy(s, tables.InventoriesByParent, parent) {
		if child.Spec.HasWaves() && (object.Stage{Wave: child.Spec.Wave}).Compare(stage) < 0 {
			if why := s.awaitFinish(child); why != nil {
				return why
			}
		}
	}
	return nil
}

func (s *waitSearch) awaitMembers(inventory *object.Inventory, match func(*object.Member) bool) *wait {
	for i := range inventory.Spec.Workloads {
		if m := &inventory.Spec.Workloads[i]; match(m) && inventory.Spec.IsAwaited(m) {
			if why := s.awaitMember(m); why != nil {
				why.application = inventory
				return why
			}
		}
	}
	return nil
}

// awaitFinish searches an application, the applications that it declares, and what it waits for.
func (s *waitSearch) awaitFinish(inventory *object.Inventory) *wait {
	if inventory == nil || inventory.Spec.Skipped != "" || s.finished[inventory] {
		return nil
	}
	s.finished[inventory] = true
	if why := s.awaitMembers(inventory, func(*object.Member) bool { return true }); why != nil {
		return why
	}
	for child := range state.ListBy(s, tables.InventoriesByParent, state.KeyOf(inventory).String()) {
		if why := s.awaitFinish(child); why != nil {
			return why
		}
	}
	return s.awaitStart(inventory)
}
