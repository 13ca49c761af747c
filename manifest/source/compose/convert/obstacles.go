package convert

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// StopsFirstPrefix begins the subject of a note on why a team's own service stops first. The service's name follows.
const StopsFirstPrefix = "stops-first "

// obstacle is a key that keeps a new container from running beside the old one. The same list decides how a service is
// updated, and tells its owner why.
type obstacle struct {
	key        project.Key
	advice     string // what the service does, a colon, and the edit
	isClaim    bool   // it is a mount of a claim that is not declared shared
	isDatabase bool   // it is a mount that seems to hold a database
}

const (
	portAdvice = "publishes a port: remove it, or move it to compose.override.yaml " +
		"and deploy the project without that file"
	webPortAdvice     = "publishes a port: replace it with x-mainstay: {host: NAME, port: PORT}"
	hostNetworkAdvice = "uses the host's network: remove this line"
	placementAdvice   = "may run only once on a node: remove this line"
	deviceAdvice      = "has a device: if two containers can use that at the same time, " +
		"add deploy: {update_config: {order: start-first}}"
	volumeAdvice = "writes to volume %s: if that has only ordinary files, and no database, give the volume " +
		overlap.SharedLine
	mountAdvice = "can write to this mount: make it read-only, or if it has only ordinary files, and no database, " +
		"keep them on a named volume of this project with " + overlap.SharedLine
)

// obstacles returns all that makes a Pod stop first, as far as its files show.
func (p *pod) obstacles() (all []obstacle) {
	add := func(applies bool, key project.Key, advice string) {
		if applies {
			all = append(all, obstacle{key: key, advice: advice})
		}
	}
	isDefault := p.owner.updateConfig().Order != startFirst
	isPublished := func(port corev1.ContainerPort) bool { return port.HostPort != 0 }
	add(p.template.Spec.HostNetwork, p.owner.key.Child("network_mode"), hostNetworkAdvice)
	placement := p.owner.key.Child("deploy", "placement", "max_replicas_per_node")
	add(p.owner.deploy().Placement.MaxReplicas == 1, placement, placementAdvice)
	for _, s := range p.services {
		advice := portAdvice
		if p.lacksHostName() {
			advice = webPortAdvice
		}
		add(slices.ContainsFunc(s.container.Ports, isPublished), s.key.Child("ports"), advice)
		add(isDefault && len(s.options.Devices)+len(s.options.DeviceRequests) > 0, s.deviceKey(), deviceAdvice)
	}
	if isDefault || p.isSingleWriter() {
		all = append(all, p.writes...)
	}
	return all
}

// lacksHostName reports whether a team's own service takes the port for HTTP, where the router could serve it instead.
func (p *pod) lacksHostName() bool {
	isHTTP := func(port corev1.ContainerPort) bool { return port.HostPort == 80 }
	s := p.owner
	return s.updateConfig().Order == "" && s.isBuilt() && !s.hasRoute && slices.ContainsFunc(s.container.Ports, isHTTP)
}

// deviceKey returns a key that gives a service a device, if it has one.
func (s *service) deviceKey() project.Key {
	switch {
	case len(s.Devices) > 0:
		return s.key.Child("devices")
	case len(s.Gpus) > 0:
		return s.key.Child("gpus")
	}
	return s.key.Child("deploy", "resources", "reservations", "devices")
}

// recordWrites records a mount that lets a Pod change data that outlives it, unless that is declared shared.
func (p *pod) recordWrites(mounted mount) {
	isNetworkShare := mounted.options.Share != nil && mounted.options.Share.Type != "tmpfs"
	isElsewhere := mounted.isData || isNetworkShare
	isClaim := !isElsewhere && mounted.volume.PersistentVolumeClaim != nil && !mounted.isShared
	if mounted.readOnly || !isElsewhere && !isClaim {
		return
	}
	o := obstacle{key: mounted.key, advice: mountAdvice, isClaim: isClaim}
	o.isDatabase = isDatabaseDirectory(mounted.target)
	if mounted.ownVolume != "" {
		o.advice = fmt.Sprintf(volumeAdvice, mounted.ownVolume)
	}
	p.writes = append(p.writes, o)
}

// noteObstacles says why a service that would overlap does not. With `order: stop-first`, its owner knows that.
func (b workloadBuilder) noteObstacles() {
	obstacles := b.obstacles()
	if b.isJob() || !b.wantsOverlap() && !b.lacksHostName() || len(obstacles) == 0 {
		return
	}
	if b.owner.updateConfig().Order == startFirst {
		key := b.owner.key.Child("deploy", "update_config", "order")
		b.note(object.CodeNoEffect, key, "start-first has no effect, because the service %s", obstacles[0].advice)
	}
	isDatabase := slices.ContainsFunc(obstacles, func(o obstacle) bool { return o.isDatabase })
	isServer := b.lacksHostName() || slices.ContainsFunc(b.services, (*service).servesRequests)
	hasGap := b.stopsAllFirst() && b.owner.GetScale() > 0 && isServer
	if isDatabase || !hasGap || b.project.Preview != nil {
		return
	}
	isOwn := func(s *service) bool { return s.isBuilt() || len(b.project.ServiceSettings(s.Name).Host) > 0 }
	for _, o := range obstacles {
		const text = "%s: service %s stops first because it %s"
		note := b.project.Place(o.key).Problem(object.CodeRecommendation, text, o.key, b.owner.Name, o.advice)
		cause := o.advice // a repository may have dozens of other people's programs behind Traefik
		if slices.ContainsFunc(b.services, isOwn) {
			note.Subject, cause = StopsFirstPrefix+b.owner.Name, note.Text()
		}
		b.notes = append(b.notes, source.Note{Problem: note, Cause: cause})
	}
}
