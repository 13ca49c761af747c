package kube

import (
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// field returns the node for a key below n, nil if there is none. The keys of a map may be patterns with "*".
func (n *fieldNode) field(key string) *fieldNode {
	if child := n.children[key]; child != nil || !n.keyed {
		return child
	}
	for _, pattern := range n.order {
		if matches, _ := path.Match(pattern, key); matches {
			return n.children[pattern]
		}
	}
	return nil
}

// validateDeclaredNodeCreate is like validateNodeCreate, and also checks the extended resources and runtimes that a
// manifest declares.
func validateDeclaredNodeCreate(node *core.Node) field.ErrorList {
	stripped := *node
	stripped.Annotations = maps.Clone(node.Annotations)
	delete(stripped.Annotations, podspec.ResourcesAnnotation) // the only reserved annotation that a Node may set
	errs := validateNodeCreate(&stripped)
	metadata := field.NewPath("metadata")
	offered := node.Annotations[podspec.ResourcesAnnotation]
	if _, err := podspec.ParseResources(offered); err != nil {
		at := metadata.Child("annotations").Key(podspec.ResourcesAnnotation)
		errs = append(errs, field.Invalid(at, offered, err.Error()))
	}
	for _, key := range slices.Sorted(maps.Keys(node.Labels)) {
		if strings.HasPrefix(key, podspec.RuntimeLabelPrefix) {
			errs = append(errs, field.Forbidden(metadata.Child("labels").Key(key),
				"is set by the agent for each Docker runtime: remove it, and add the runtime to daemon.json"))
		}
	}
	return errs
}

// strictHugePages rejects emptyDir volumes of huge pages that no node could mount.
func strictHugePages(at *field.Path, spec *corev1.PodSpec) (errs field.ErrorList) {
	for i, v := range spec.Volumes {
		if v.EmptyDir == nil || !podspec.IsHugePages(v.EmptyDir.Medium) {
			continue
		}
		if _, err := podspec.MediumPageSize(spec, v.EmptyDir.Medium); err != nil {
			medium := at.Child("volumes").Index(i).Child("emptyDir", "medium")
			errs = append(errs, field.Invalid(medium, string(v.EmptyDir.Medium), err.Error()))
		}
	}
	return errs
}
