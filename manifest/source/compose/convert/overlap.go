package convert

import (
	"math"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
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
	surge, unavailable := b.updateLimits()
	if surge.IntValue() == 0 && unavailable.IntValue() >= b.owner.GetScale() {
		return appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}
	}
	return appsv1.DeploymentStrategy{
		Type:          appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: &surge, MaxUnavailable: &unavailable},
	}
}

// updateLimits returns how many Pods an update may add, and how many it may stop first.
func (b workloadBuilder) updateLimits() (surge, unavailable intstr.IntOrString) {
	step := intstr.FromInt32(int32(min(ptr.Deref(b.owner.updateConfig().Parallelism, 1), math.MaxInt16)))
	if step.IntValue() == 0 { // all at once
		step = intstr.FromInt32(math.MaxInt16)
	}
	if b.startsFirst() {
		return step, unavailable
	}
	return surge, step
}

// startsFirst reports whether old and new overlap. It notes why start-first has no effect.
func (b workloadBuilder) startsFirst() bool {
	if b.owner.updateConfig().Order != startFirst {
		return b.prefersOverlap() && !b.writesUnsharedClaim
	}
	key := b.owner.key.Child("deploy", "update_config", "order")
	switch {
	case b.needsNodeAlone():
		b.note(object.CodeNoEffect, key,
			"start-first has no effect, because the old and the new container cannot share a published port or a node")
	case b.isSingleWriter():
		b.note(object.CodeNoEffect, key, "start-first has no effect, because two containers must not write to the "+
			"same data: if it is only ordinary files, keep them on a named volume with x-mainstay: {shared: true}")
	default:
		return true
	}
	return false
}

// prefersOverlap reports whether a Pod overlaps by default, if its claims allow that.
func (p *pod) prefersOverlap() bool {
	hasOrder := p.owner.updateConfig().Order != ""
	hasObstacle := p.needsNodeAlone() || p.writesElsewhere || slices.ContainsFunc(p.services, (*service).usesDevices)
	return !hasOrder && !hasObstacle && slices.ContainsFunc(p.services, (*service).servesRequests)
}

// servesRequests reports whether a service has a route, or is built and needed by another service. An image from a
// registry that others depend on is usually a database, a cache or a queue.
func (s *service) servesRequests() bool {
	return s.hasRoute || s.isBuilt() && s.hasDependents && !s.mustComplete
}

// usesDevices reports whether a service has a device, which the old container may not share.
func (s *service) usesDevices() bool { return len(s.options.Devices)+len(s.options.DeviceRequests) > 0 }

// needsNodeAlone reports whether two such Pods cannot run on one node.
func (p *pod) needsNodeAlone() bool {
	return p.usesHostPorts() || p.owner.deploy().Placement.MaxReplicas == 1
}

// usesHostPorts reports whether a Pod has a port of its node.
func (p *pod) usesHostPorts() bool {
	isPublished := func(port corev1.ContainerPort) bool { return port.HostPort != 0 }
	return p.template.Spec.HostNetwork || slices.ContainsFunc(p.services, func(s *service) bool {
		return slices.ContainsFunc(s.container.Ports, isPublished)
	})
}

// isSingleWriter reports whether a Pod may be a database, whose files a second Pod would corrupt. Only a node knows
// whether its image has a VOLUME, so the Deployment's controller checks that.
func (p *pod) isSingleWriter() bool {
	return p.owner.GetScale() == 1 && (p.writesUnsharedClaim || p.writesElsewhere)
}

// recordWrites records whether a mount lets a Pod change data that outlives it.
func (p *pod) recordWrites(mounted mount) {
	isNetworkShare := mounted.options.Share != nil && mounted.options.Share.Type != "tmpfs"
	switch {
	case mounted.readOnly:
	case mounted.isData || isNetworkShare:
		p.writesElsewhere = true
	case mounted.volume.PersistentVolumeClaim != nil && !mounted.isShared:
		p.writesUnsharedClaim = true
	}
}

// databaseDirectories are where well-known images keep their data.
var databaseDirectories = []string{"/var/lib/postgresql", "/var/lib/mysql", "/data/db"}

// noteSharedDatabase warns of a shared volume that looks like a database's. A node sees that only when a container
// starts, which a running database may not do for months.
func (r *report) noteSharedDatabase(mounted mount) {
	isBelow := func(dir string) bool { return strings.HasPrefix(mounted.target+"/", dir+"/") }
	if mounted.isShared && slices.ContainsFunc(databaseDirectories, isBelow) {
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
