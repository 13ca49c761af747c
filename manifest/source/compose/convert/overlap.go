package convert

import (
	"math"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
)

// This file decides whether a new container starts before the old one stops.

const startFirst = "start-first"

func (s *service) updateConfig() types.UpdateConfig {
	return ptr.Deref(s.deploy().UpdateConfig, types.UpdateConfig{})
}

// strategy returns how a Deployment is updated.
func (b workloadBuilder) strategy() appsv1.DeploymentStrategy {
	if b.stopsAllFirst() {
		return appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}
	}
	surge, unavailable := b.updateLimits()
	return appsv1.DeploymentStrategy{
		Type:          appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: &surge, MaxUnavailable: &unavailable},
	}
}

// stopsAllFirst reports whether an update leaves a service without a container for a while.
func (p *pod) stopsAllFirst() bool {
	surge, unavailable := p.updateLimits()
	return surge.IntValue() == 0 && unavailable.IntValue() >= p.owner.GetScale()
}

// updateLimits returns how many Pods an update may add, and how many it may stop first.
func (p *pod) updateLimits() (surge, unavailable intstr.IntOrString) {
	step := intstr.FromInt32(int32(min(ptr.Deref(p.owner.updateConfig().Parallelism, 1), math.MaxInt16)))
	if step.IntValue() == 0 { // all at once
		step = intstr.FromInt32(math.MaxInt16)
	}
	isDefault := p.prefersOverlap() && p.owner.updateConfig().Parallelism == nil
	switch {
	case !p.startsFirst():
		return surge, step
	case isDefault && p.owner.GetScale() > 1: // so that all replicas can switch in one step
		return intstr.FromString("100%"), unavailable
	}
	return step, unavailable
}

// startsFirst reports whether old and new overlap.
func (p *pod) startsFirst() bool { return p.wantsOverlap() && len(p.obstacles()) == 0 }

// wantsOverlap reports whether a Pod overlaps unless it has an obstacle.
func (p *pod) wantsOverlap() bool {
	order := p.owner.updateConfig().Order
	return order == startFirst || order == "" && slices.ContainsFunc(p.services, (*service).servesRequests)
}

// prefersOverlap reports whether a Pod overlaps by default, if its claims allow that.
func (p *pod) prefersOverlap() bool {
	isFinal := func(o obstacle) bool { return !o.isClaim }
	return p.owner.updateConfig().Order == "" && p.wantsOverlap() && !slices.ContainsFunc(p.obstacles(), isFinal)
}

// servesRequests reports whether a service has a route, or is built and needed by another service. An image from a
// registry that others depend on is usually a database, a cache or a queue.
func (s *service) servesRequests() bool {
	return s.hasRoute || s.isBuilt() && s.hasDependents && !s.mustComplete
}

// isSingleWriter reports whether a Pod may be a database, whose files a second Pod would corrupt. Only a node knows
// whether its image has a VOLUME, so the Deployment's controller checks that.
func (p *pod) isSingleWriter() bool { return p.owner.GetScale() == 1 && len(p.writes) > 0 }

// databaseDirectories are where well-known images keep their data.
var databaseDirectories = []string{"/var/lib/postgresql", "/var/lib/mysql", "/data/db"}

func isDatabaseDirectory(target string) bool {
	isBelow := func(dir string) bool { return strings.HasPrefix(target+"/", dir+"/") }
	return slices.ContainsFunc(databaseDirectories, isBelow)
}

// noteSharedDatabase warns of a shared volume that looks like a database's. A node sees that only when a container
// starts, which a running database may not do for months.
func (r *report) noteSharedDatabase(mounted mount) {
	if mounted.isShared && isDatabaseDirectory(mounted.target) {
		r.note(object.CodeSuspiciousValue, mounted.key, "the volume is declared shared, but looks like a database's: "+
			"remove shared, which is only for ordinary files")
	}
}

// annotateOverlap tells the controllers and plans that a Deployment overlaps by default, or would but for its claims.
func (p *pod) annotateOverlap(d *appsv1.Deployment) {
	if p.prefersOverlap() {
		d.Annotations[overlap.Annotation] = overlap.Preferred
	}
}
