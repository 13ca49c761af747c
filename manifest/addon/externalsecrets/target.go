package externalsecrets

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// keysOf returns the keys that the manifest of an ExternalSecret names. complete is false if the store adds others.
func keysOf(e *esapi.ExternalSecret) (keys []string, complete bool) {
	if template := e.Spec.Target.Template; template != nil && len(template.Data) > 0 {
		keys = slices.Collect(maps.Keys(template.Data))
		if template.MergePolicy != esapi.TemplateMerge {
			return keys, true
		}
	}
	for _, entry := range e.Spec.Data {
		keys = append(keys, entry.SecretKey)
	}
	return keys, len(e.Spec.DataFrom) == 0
}

func typeOf(e *esapi.ExternalSecret) corev1.SecretType {
	if template := e.Spec.Target.Template; template != nil {
		return template.Type
	}
	return ""
}

// replacementCommand returns the command that declares the Secret of an ExternalSecret.
func replacementCommand(e *esapi.ExternalSecret) string {
	if typeOf(e) == corev1.SecretTypeDockerConfigJson {
		return manifest.CreateCommand(targetOf(e), manifest.RegistryFlags)
	}
	keys, _ := keysOf(e)
	slices.Sort(keys)
	return manifest.CreateCommand(targetOf(e), manifest.LiteralFlags(slices.Compact(keys)...))
}

// createdSecret describes the Secret of an ExternalSecret.
func createdSecret(d decode.Located, e *esapi.ExternalSecret) manifest.CreatedSecret {
	keys, complete := keysOf(e)
	whyUnusable := func(ref decode.Reference) string {
		switch {
		case ref.Pull && !manifest.CanPullImages(typeOf(e)):
			return "a Secret that cannot pull images: set target.template.type to " +
				string(corev1.SecretTypeDockerConfigJson)
		case ref.Key != "" && complete && !slices.Contains(keys, ref.Key):
			return "no such key"
		}
		return ""
	}
	return manifest.CreatedSecret{
		By:           d,
		Keys:         keys,
		HasOtherKeys: !complete,
		WhyUnusable:  whyUnusable,
	}
}
