package check

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// keysOf returns the keys that the manifest of an ExternalSecret names. complete is false if the store adds others.
func keysOf(e *object.ExternalSecret) (keys []string, complete bool) {
	if template := e.Spec.Target.Template; template != nil && len(template.Data) > 0 {
		if keys = slices.Collect(maps.Keys(template.Data)); template.MergePolicy != object.TemplateMerge {
			return keys, true
		}
	}
	for _, entry := range e.Spec.Data {
		keys = append(keys, entry.SecretKey)
	}
	return keys, len(e.Spec.DataFrom) == 0
}

func typeOf(e *object.ExternalSecret) corev1.SecretType {
	if template := e.Spec.Target.Template; template != nil {
		return template.Type
	}
	return ""
}

// replacementCommand returns the command that declares the Secret of an ExternalSecret.
func replacementCommand(e *object.ExternalSecret) string {
	if typeOf(e) == corev1.SecretTypeDockerConfigJson {
		return createCommand(targetOf(e), registryFlags)
	}
	keys, _ := keysOf(e)
	slices.Sort(keys)
	keys = slices.Compact(keys)
	for i, key := range keys {
		keys[i] = argument(key, "KEY")
	}
	return createCommand(targetOf(e), literalFlags(keys[:min(len(keys), maxListedKeys)]))
}

// checkFetchedReference checks a reference of d to the Secret that an ExternalSecret creates.
func (c *checker) checkFetchedReference(d decode.Located, ref decode.Reference, creator decode.Located) {
	e := creator.Object.(*object.ExternalSecret)
	keys, complete := keysOf(e)
	problem := ""
	switch secretType := typeOf(e); {
	case ref.Pull && secretType != corev1.SecretTypeDockerConfigJson && secretType != corev1.SecretTypeDockercfg:
		problem = "a Secret that cannot pull images: set target.template.type to " +
			string(corev1.SecretTypeDockerConfigJson)
	case ref.Key != "" && complete && !slices.Contains(keys, ref.Key):
		problem = "no such key"
	default:
		return
	}
	c.add(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, "%s (%s) creates %s",
		creator.Title(), creator.Location(), problem))
}

// isFetched reports whether an ExternalSecret creates a Secret.
func (c *checker) isFetched(id decode.Identity) bool { return c.fetched[id].Declaration != nil }
