package convert

import (
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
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
				"read them from Docker find none")
			isNoted = true
		}
		key := s.key.Child("labels", name)
		if _, isSet := template.Labels[name]; !isSet && isPodLabel(name, s.Labels[name]) && !c.project.IsSecret(key) {
			template.Labels[name] = s.Labels[name]
			s.pod.origins["metadata.labels["+name+"]"] = key
		}
	}
	c.setRestartTime(s)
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

// setRestartTime applies x-mainstay.restarted_at. The services of one Pod restart together.
func (c *converter) setRestartTime(s *service) {
	const annotation = "kubectl.kubernetes.io/restartedAt"
	key := s.key.Child(project.ExtensionKey, "restarted_at")
	switch at := c.project.ServiceSettings(s.Name).RestartedAt; {
	case c.project.IsSecret(key):
		c.refuse(object.CodeUnsupportedValue, key, "has a value from .env, but is not secret: write the value here")
	case at > s.pod.template.Annotations[annotation]:
		s.pod.template.Annotations[annotation], s.pod.origins["metadata.annotations["+annotation+"]"] = at, key
	}
}

func isTraefikLabel(name string) bool { return strings.HasPrefix(strings.ToLower(name), "traefik.") }

// isPodLabel reports whether a label is valid on a Pod, and is not one that the cluster selects Pods by.
func isPodLabel(name, value string) bool {
	isReserved := strings.Contains(name, "mainstay.dev/") || strings.HasPrefix(name, "batch.kubernetes.io/") ||
		slices.Contains([]string{appsv1.DefaultDeploymentUniqueLabelKey, "job-name", "controller-uid"}, name)
	return !isReserved && len(validation.IsQualifiedName(name))+len(validation.IsValidLabelValue(value)) == 0
}
