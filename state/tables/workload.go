package tables

import (
	"encoding/json"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// DeadlineOf returns how long an object may make no progress before it counts as failed.
func DeadlineOf(r state.Reader, obj object.Object) time.Duration {
	general := Cluster(r).ProgressDeadline()
	d, isDeployment := obj.(*appsv1.Deployment)
	if !isDeployment || d.Spec.ProgressDeadlineSeconds == nil {
		return general
	}
	own := time.Duration(*d.Spec.ProgressDeadlineSeconds) * time.Second
	mayBeDefault := own == object.ProgressDeadline
	if mayBeDefault && own != general && !declaresDeadline(SourceOf(r, d)) {
		return general
	}
	return own
}

// declaresDeadline reports whether the manifest of a Deployment has progressDeadlineSeconds. source may be nil.
func declaresDeadline(source *object.Source) bool {
	var declared struct {
		Spec struct{ ProgressDeadlineSeconds *int32 }
	}
	isReadable := source != nil && json.Unmarshal(source.Spec.Declared, &declared) == nil
	return isReadable && declared.Spec.ProgressDeadlineSeconds != nil
}

// RolloutOf returns the progress of a workload. Unlike the workload's status, it names a deadline that was missed.
func RolloutOf(r state.Reader, workload object.Object) object.Rollout {
	rollout := object.KindOf(workload).Workload.Rollout(workload)
	if rollout.Failed == object.MissedDeadline {
		rollout.Failed = object.NoProgressFor(DeadlineOf(r, workload))
	}
	return rollout
}

// NextSpec returns the spec of a workload's template, with the digests that its new Pods get in place of tags.
func NextSpec(r state.Reader, workload object.Object) *corev1.PodSpec {
	template := object.KindOf(workload).Workload.Template(workload)
	return object.WithDigests(&template.Spec, SourceOf(r, workload).PinnedDigests(template))
}

// NextImages returns the images that a workload's new Pods may have to pull.
func NextImages(r state.Reader, workload object.Object) []string {
	return object.PodImages(NextSpec(r, workload))
}
