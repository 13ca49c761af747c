package convert

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// setLabels gives the Pod a service's annotations, and the labels that a Pod can have.
func (b containerBuilder) setLabels() {
	template := &b.pod.template
	names := slices.DeleteFunc(sortedKeys(b.Labels), isTraefikLabel)
	if len(names) > 0 {
		b.note(object.CodeNoEffect, b.key.Child("labels", names[0]), "containers do not get labels, so programs that "+
			"read them from Docker find none")
	}
	for _, name := range names {
		key := b.key.Child("labels", name)
		if _, isSet := template.Labels[name]; !isSet && isPodLabel(name, b.Labels[name]) && !b.project.IsSecret(key) {
			template.Labels[name] = b.Labels[name]
			b.pod.origins["metadata.labels["+name+"]"] = key
		}
	}
	b.setRestartTime()
	for _, name := range sortedKeys(b.Annotations) {
		switch key := b.key.Child("annotations", name); {
		case b.project.IsSecret(key):
			b.refuse(object.CodeUnsupportedValue, key,
				"has a value from .env, but annotations are not secret: write the value here")
		case strings.Contains(name, ".mainstay.dev/"):
			b.refuse(object.CodeUnsupportedValue, key, "is generated from the keys of the service: use those instead")
		default:
			template.Annotations[name] = b.Annotations[name]
			b.pod.origins["metadata.annotations["+name+"]"] = key
		}
	}
}

// setRestartTime applies x-mainstay.restarted_at. The services of one Pod restart together.
func (b containerBuilder) setRestartTime() {
	const annotation = "kubectl.kubernetes.io/restartedAt"
	key := b.key.Child(project.ExtensionKey, "restarted_at")
	switch at := b.project.ServiceSettings(b.Name).RestartedAt; {
	case b.project.IsSecret(key):
		b.refuse(object.CodeUnsupportedValue, key, "has a value from .env, but is not secret: write the value here")
	case at > b.pod.template.Annotations[annotation]:
		b.pod.template.Annotations[annotation], b.pod.origins["metadata.annotations["+annotation+"]"] = at, key
	}
}

func isTraefikLabel(name string) bool { return strings.HasPrefix(strings.ToLower(name), "traefik.") }

// isPodLabel reports whether a label is valid on a Pod, and is not one that the cluster selects Pods by.
func isPodLabel(name, value string) bool {
	isReserved := strings.Contains(name, "mainstay.dev/") || strings.HasPrefix(name, "batch.kubernetes.io/") ||
		slices.Contains([]string{appsv1.DefaultDeploymentUniqueLabelKey, "job-name", "controller-uid"}, name)
	return !isReserved && len(validation.IsQualifiedName(name))+len(validation.IsValidLabelValue(value)) == 0
}
