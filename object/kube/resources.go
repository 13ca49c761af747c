package kube

import (
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/core"

	"github.com/mainstay-cluster/mainstay/object"
)

// field returns the node for a key below n, nil if there is none. The keys of a map may be patterns with "*".
func (n *node) field(key string) *node {
	if below := n.below[key]; below != nil || !n.keyed {
		return below
	}
	for _, pattern := range n.order {
		if matches, _ := path.Match(pattern, key); matches {
			return n.below[pattern]
		}
	}
	return nil
}

// createDeclaredNode is like createNode, and also checks the extended resources and runtimes that a manifest claims.
func createDeclaredNode(node *core.Node) field.ErrorList {
	others := *node
	others.Annotations = maps.Clone(node.Annotations)
	delete(others.Annotations, object.ResourcesAnnotation) // the only one of Mainstay's that a Node may set
	errs := createNode(&others)
	metadata := field.NewPath("metadata")
	offered := node.Annotations[object.ResourcesAnnotation]
	if _, err := object.ParseResources(offered); err != nil {
		at := metadata.Child("annotations").Key(object.ResourcesAnnotation)
		errs = append(errs, field.Invalid(at, offered, err.Error()))
	}
	for _, key := range slices.Sorted(maps.Keys(node.Labels)) {
		if strings.HasPrefix(key, object.RuntimeLabelPrefix) {
			errs = append(errs, field.Forbidden(metadata.Child("labels").Key(key),
				"is set for each runtime that the node's engine has: remove it, and add the runtime to daemon.json"))
		}
	}
	return errs
}

// strictHugePages refuses emptyDir volumes of huge pages that no node could mount.
func strictHugePages(at *field.Path, spec *corev1.PodSpec) (errs field.ErrorList) {
	for i, v := range spec.Volumes {
		if v.EmptyDir == nil || !object.IsHugePages(v.EmptyDir.Medium) {
			continue
		}
		if _, err := object.MediumPageSize(spec, v.EmptyDir.Medium); err != nil {
			medium := at.Child("volumes").Index(i).Child("emptyDir", "medium")
			errs = append(errs, field.Invalid(medium, string(v.EmptyDir.Medium), err.Error()))
		}
	}
	return errs
}
