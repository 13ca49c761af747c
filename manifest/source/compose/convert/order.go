package convert

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// dependency is an entry of depends_on. compose-go has added those that links, volumes_from and network_mode imply.
type dependency struct {
	types.ServiceDependency
	on  *service
	key project.Key
}

// listDependencies sets the dependencies of a service. Like Compose, it skips those that have no containers.
func (s *service) listDependencies(all serviceList) {
	for _, name := range sortedKeys(s.DependsOn) {
		if on := all.named(name); on != nil && on.GetScale() > 0 {
			d := dependency{s.DependsOn[name], on, s.key.Child("depends_on", name)}
			s.dependencies = append(s.dependencies, d)
			on.mustComplete = on.mustComplete || d.Condition == types.ServiceConditionCompletedSuccessfully
		}
	}
}

// setOrder makes each workload wait for those with the dependencies of its services.
func setOrder(r *report, all serviceList) {
	after := map[*pod][]*pod{}
	// Only a service in another's Pod can close a cycle of Pods, so these come last.
	for _, isOwner := range []bool{true, false} {
		for _, s := range all {
			if isOwner != (s == s.pod.owner) {
				continue
			}
			for _, d := range s.dependencies {
				switch {
				case !d.canBeMet(r) || d.on.pod == s.pod || s.isScheduled():
				case !isOwner && reaches(after, d.on.pod, s.pod, map[*pod]bool{}):
					r.note(object.CodeNoEffect, d.key, "has no effect: %s starts together with %s, which %s waits for",
						s.Name, s.pod.owner.Name, d.on.Name)
				default:
					after[s.pod] = append(after[s.pod], d.on.pod)
					s.pod.addDependency(d)
				}
			}
		}
	}
}

func reaches(after map[*pod][]*pod, from, to *pod, visited map[*pod]bool) bool {
	if from == to || visited[from] {
		return from == to
	}
	visited[from] = true
	return slices.ContainsFunc(after[from], func(next *pod) bool { return reaches(after, next, to, visited) })
}

// canBeMet refuses a dependency that would wait forever.
func (d dependency) canBeMet(r *report) bool {
	isMain := func(s *service) bool { return !s.isInit() }
	switch shared := d.on.pod.services; {
	case d.on.isScheduled():
		r.refuse(object.CodeInvalidReference, d.key, "cannot wait for %s, because that runs on a schedule: "+
			"remove this entry", d.on.Name)
	case d.Condition == types.ServiceConditionHealthy && d.on.isHealthCheckDisabled():
		r.refuse(object.CodeInvalidReference, d.key, "%s cannot become healthy, because its healthcheck is disabled: "+
			"enable it, or use service_started", d.on.Name)
	case d.Condition == types.ServiceConditionCompletedSuccessfully && len(shared) > 1 &&
		(d.on == d.on.pod.owner || !slices.ContainsFunc(shared, isMain)):
		r.refuse(object.CodeUnsupportedValue, d.key, "cannot wait for %s to complete, because it shares a network "+
			"through network_mode: remove that, and connect by the service's name", d.on.Name)
	default:
		return true
	}
	return false
}

func (p *pod) addDependency(d dependency) {
	d.on.hasDependents = true
	entry := object.Dependency{
		Kind:     d.on.pod.kind(),
		Name:     d.on.pod.owner.name,
		Optional: !d.Required,
		Restart:  d.Restart && !p.isJob(),
	}
	switch d.Condition {
	case types.ServiceConditionHealthy:
	case types.ServiceConditionCompletedSuccessfully:
		entry.Started = entry.Kind != "Job" // an init container has completed when its Pod's containers start
	default:
		entry.Started = true
	}
	entries := object.SplitList(p.annotations[object.AfterAnnotation])
	if !slices.Contains(entries, entry.String()) {
		p.annotations[object.AfterAnnotation] = strings.Join(append(entries, entry.String()), ", ")
	}
}

// startOrder returns the services of a Pod: the owner first, and each one after its dependencies.
func (p *pod) startOrder() (order []*service) {
	visited := map[*service]bool{}
	var visit func(*service)
	visit = func(s *service) {
		if s.pod != p || visited[s] {
			return
		}
		visited[s] = true
		for _, d := range s.dependencies {
			visit(d.on)
		}
		order = append(order, s)
	}
	for _, s := range p.services {
		visit(s)
	}
	return order
}

// isInit reports whether a service is an init container: others of its Pod wait for it, or it has to complete there.
func (s *service) isInit() bool {
	return len(s.pod.services) > 1 && (s == s.pod.owner || s.mustComplete || len(s.conditionsInPod()) > 0)
}

// conditionsInPod returns the conditions with which the services of a Pod depend on one of them.
func (s *service) conditionsInPod() (conditions []string) {
	for _, other := range s.pod.services {
		for _, d := range other.dependencies {
			if d.on == s {
				conditions = append(conditions, d.Condition)
			}
		}
	}
	return conditions
}

// setRole sets when a container starts and restarts within its Pod. An init container is a sidecar, unless it has to
// complete.
func (b podBuilder) setRole(s *service) {
	switch {
	case s.pod.isJob():
	case !s.isInit():
		b.setRestart(s)
	case s.mustComplete && s != s.pod.owner:
		s.container.ReadinessProbe, s.options.HealthCheck = nil, nil
	default:
		s.container.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
		s.options.AwaitReady = slices.Contains(s.conditionsInPod(), types.ServiceConditionHealthy)
		if s.restartPolicy(b.report).condition != "" && (s.Restart != "" || s.deploy().RestartPolicy != nil) {
			b.note(object.CodeNoEffect, s.key.Child("restart"),
				"has no effect: the service is always restarted, because others on its network depend on it")
		}
	}
}
