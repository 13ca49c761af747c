package convert

import (
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// setLabels gives the Pod a service's annotations, and the labels that a Pod can have.
func (c *converter) setLabels(s *service) {
	template := &s.pod.template
	isNoted := false
	for _, name := range slices.Sorted(maps.Keys(s.Labels)) {
		if isTraefikLabel(name) {
			continue
		}
		if !isNoted {
			c.note(object.CodeNoEffect, s.key.Child("labels", name), "containers do not get labels, so programs that "+
				"read them from Docker find none; the Pod gets those that are valid in Kubernetes")
			isNoted = true
		}
		key := s.key.Child("labels", name)
		if _, isSet := template.Labels[name]; !isSet && isPodLabel(name, s.Labels[name]) && !c.project.IsSecret(key) {
			template.Labels[name] = s.Labels[name]
			s.pod.origins["metadata.labels["+name+"]"] = key
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Annotations)) {
		switch key := s.key.Child("annotations", name); {
		case c.project.IsSecret(key):
			c.refuse(object.CodeUnsupportedValue, key,
				"has a value from .env, but annotations are not secret: write the value here")
		case strings.Contains(name, ".mainstay.dev/"):
			c.refuse(object.CodeUnsupportedValue, key, "is generated from the keys of the service: use those instead")
		default:
			template.Annotations[name] = s.Annotations[name]
			s.pod.origins["metadata.annotations["+name+"]"] = key
		}
	}
}

func isTraefikLabel(name string) bool { return strings.HasPrefix(strings.ToLower(name), "traefik.") }

// isPodLabel reports whether a label is valid on a Pod, and is not one that the cluster selects Pods by.
func isPodLabel(name, value string) bool {
	isReserved := strings.Contains(name, "mainstay.dev/") || strings.HasPrefix(name, "batch.kubernetes.io/") ||
		slices.Contains([]string{appsv1.DefaultDeploymentUniqueLabelKey, "job-name", "controller-uid"}, name)
	return !isReserved && len(validation.IsQualifiedName(name))+len(validation.IsValidLabelValue(value)) == 0
}
