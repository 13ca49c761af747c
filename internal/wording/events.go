package wording

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
)

// EventLabels returns the labels for an Event about an object. They tell its reader, even when the object is gone.
func EventLabels(about metav1.Object) map[string]string {
	part := composeview.PartOf(about)
	if part == nil {
		return nil
	}
	labels := maps.Clone(about.GetLabels())
	maps.DeleteFunc(labels, func(name, _ string) bool {
		return name != object.ComposeProjectLabel && name != part.Label()
	})
	return labels
}

// EventSubject names what an Event is about: "pod/web-0", or "service web" in a Compose project.
func EventSubject(e *corev1.Event) string {
	if part := composeview.PartOf(e); part != nil && part.Name != "" {
		return part.Kind + " " + part.Name
	}
	return strings.ToLower(e.InvolvedObject.Kind) + "/" + e.InvolvedObject.Name
}

// bookkeepingReasons are those of Events that only pass a rollout from one generated object to the next.
var bookkeepingReasons = []string{"ScalingReplicaSet", "SuccessfulCreate", "SuccessfulDelete", "Scheduled"}

// IsRelevant reports whether an Event means anything to its reader.
func IsRelevant(e *corev1.Event) bool {
	return !For(e).isCompose || !slices.Contains(bookkeepingReasons, e.Reason)
}

// Event returns the message of an Event about a Pod. The only probe of a Compose service is its healthcheck, so that
// replaces the title before the probe's result.
func (r Reader) Event(reason, message string) string {
	if !r.isCompose || reason != "Unhealthy" {
		return message
	}
	if _, result := containeroutput.SplitProbeEvent(message); result != "" {
		return "healthcheck failed: " + result
	}
	return "healthcheck failed"
}
