package object

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// AfterAnnotation on a workload lists Dependencies: workloads in its namespace that its new Pods wait for. They also
// wait for the dependencies of those.
const AfterAnnotation = "mainstay.dev/after"

// StopsAfterAnnotation on a terminating Pod lists the UIDs of owners whose Pods depend on it. The node stops the Pod
// only when a server has removed the annotation.
const StopsAfterAnnotation = "mainstay.dev/stops-after"

// StopOrderLevel is the minimum storage format level at which Pods stop in order, and Services are retained for them.
// Older servers would end neither.
const StopOrderLevel = 7

// StopsAfter returns the entries of a Pod's StopsAfterAnnotation.
func StopsAfter(pod *corev1.Pod) []string { return SplitList(pod.Annotations[StopsAfterAnnotation]) }

// Dependency is an entry of AfterAnnotation, such as Deployment/db or Deployment/cache:started:restart. Without
// options, it is met when the workload has rolled out or, if it is a Job, has succeeded.
// +k8s:deepcopy-gen=false
type Dependency struct {
	Kind, Name string
	Started    bool // it is met as soon as the containers have started
	Optional   bool // it is also met if the workload has failed
	Restart    bool // a commit that replaces the workload's Pods also replaces those of the dependent
}

// ParseDependency parses an entry of AfterAnnotation. ok is false if it has an unknown option.
func ParseDependency(entry string) (d Dependency, ok bool) {
	parts := strings.Split(entry, ":")
	d.Kind, d.Name, _ = strings.Cut(parts[0], "/")
	for _, option := range parts[1:] {
		switch option {
		case "started":
			d.Started = true
		case "optional":
			d.Optional = true
		case "restart":
			d.Restart = true
		default:
			return d, false
		}
	}
	return d, true
}

// Target returns the workload as Kind/name.
func (d Dependency) Target() string { return d.Kind + "/" + d.Name }

// String returns the entry of AfterAnnotation.
func (d Dependency) String() string {
	entry := d.Target()
	if d.Started {
		entry += ":started"
	}
	if d.Optional {
		entry += ":optional"
	}
	if d.Restart {
		entry += ":restart"
	}
	return entry
}

// Dependencies returns the valid entries of After.
func (o Order) Dependencies() (all []Dependency) {
	for _, entry := range o.After {
		if d, ok := ParseDependency(entry); ok {
			all = append(all, d)
		}
	}
	return all
}

// RollingKinds lists the kinds that replace their Pods when their template changes.
func RollingKinds() []string { return []string{"Deployment", "StatefulSet", "DaemonSet"} }
