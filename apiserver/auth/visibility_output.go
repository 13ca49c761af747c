package auth

import (
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
)

// HasContainerOutput reports whether an object holds text that a container wrote.
func HasContainerOutput(obj object.Object) bool {
	switch o := obj.(type) {
	case *corev1.Pod:
		return containeroutput.PodHasOutput(o)
	case *object.Build:
		return builds.HasOutput(o)
	case *corev1.Event:
		return containeroutput.EventWithoutOutput(o.Reason, o.Message) != o.Message
	case *eventsv1.Event:
		return containeroutput.EventWithoutOutput(o.Reason, o.Note) != o.Note
	}
	return false
}

// accessToLogs returns the permission to read the logs of all Pods in a namespace, and the output of its builds.
func accessToLogs(namespace string) Access {
	return Access{Verb: "get", Resource: "pods", Subresource: "log", Namespace: namespace}
}

func isBuildLog(access Access) bool {
	return access.Group == object.GroupVersion.Group && access.Resource == "builds" && access.Subresource == "log"
}

// canReadLog reports whether the caller may read the log of a Pod, or of all Pods in the namespace if pod is "". The
// wider permission is checked first, so that the RequestAuthz of a long watch does not remember every Pod.
func (ra *RequestAuthz) canReadLog(namespace, pod string) bool {
	access := accessToLogs(namespace)
	if ra.Allows(access) {
		return true
	}
	access.Name = pod
	return ra.Allows(access)
}

// RedactOutput returns obj without the text that a container wrote, unless the caller may read that container's log. It
// returns nil for an Event whose message consists only of container output.
func (ra *RequestAuthz) RedactOutput(obj object.Object) object.Object {
	if !HasContainerOutput(obj) {
		return obj
	}
	switch o := obj.(type) {
	case *corev1.Pod:
		if !ra.canReadLog(o.Namespace, o.Name) {
			return containeroutput.PodWithoutOutput(o)
		}
	case *object.Build:
		if !ra.canReadLog(o.Namespace, "") {
			hidden := o.DeepCopy()
			hidden.Status.Failure.Output = ""
			return hidden
		}
	case *corev1.Event:
		return ra.redactEvent(o)
	case *eventsv1.Event:
		if visible := ra.redactEvent(catalog.ToCoreEvent(o)); visible != nil {
			return catalog.ToEventsV1(visible)
		}
		return nil
	}
	return obj
}

func (ra *RequestAuthz) redactEvent(e *corev1.Event) object.Object {
	pod := ""
	if e.InvolvedObject.Kind == "Pod" {
		pod = e.InvolvedObject.Name
	}
	if ra.canReadLog(e.Namespace, pod) {
		return e
	}
	redacted := *e
	redacted.Message = containeroutput.EventWithoutOutput(e.Reason, e.Message)
	if redacted.Message == "" {
		return nil
	}
	return &redacted
}
