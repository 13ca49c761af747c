package check

import (
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

func checkNamespace(c *manifest.Compilation, d decode.Located) {
	id := decode.Identity{Kind: "Namespace", Name: d.ID.Namespace}
	if d.Kind.Namespaced && !object.IsBuiltInNamespace(id.Name) && c.IsMissing(id) {
		const text = "namespace %q is not declared in the repository: add a Namespace with this name"
		c.RejectUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, d.Facts.Namespace, "metadata.namespace",
			text, display.Shorten(id.Name)))
	}
}

func checkCustomNamespaces(c *manifest.Compilation) {
	for _, d := range c.Custom {
		checkNamespace(c, d)
	}
}

// checkReferences checks the ConfigMaps and Secrets that containers need in order to start.
func checkReferences(c *manifest.Compilation) {
	secretKeys := sync.OnceValue(func() map[decode.Identity][]string { return referencedKeys(c.All) })
	for _, d := range c.All {
		for _, ref := range d.Facts.Refs {
			id := decode.Identity{Kind: ref.Kind, Namespace: d.ID.Namespace, Name: ref.Name}
			switch {
			case c.IsCreated(id):
				checkCreated(c, d, ref, c.Created[id])
			case c.IsDeclared(id):
				checkDeclared(c, d, ref, c.ByID[id])
			case c.IsMissing(id) && !ref.Item && !ref.IsRootCA():
				const text = "%s %s is not declared in the repository: %s"
				c.RejectUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, ref.Pos, ref.Field, text,
					id.Kind, id, c.Advice(id, adviceOnMissing(d, ref, id, secretKeys()[id]))))
			}
		}
	}
}

// adviceOnMissing says what to do about a reference to the missing object id. keys are those that objects need from it.
func adviceOnMissing(d decode.Located, ref decode.Reference, id decode.Identity, keys []string) string {
	alternative := adviceFor(d, "set optional: true", "replace `external` with a `file`")
	switch {
	case ref.Pull:
		return "create it with " + manifest.CreateCommand(id, manifest.RegistryFlags) +
			", or remove this entry and run docker login on the nodes"
	case ref.Kind == "Secret":
		return "create it with " + manifest.CreateCommand(id, manifest.LiteralFlags(keys...)) + ", or " + alternative
	}
	return "add it, or " + alternative
}

func checkCreated(c *manifest.Compilation, d decode.Located, ref decode.Reference, secret manifest.CreatedSecret) {
	if why := secret.WhyUnusable(ref); why != "" {
		c.Reject(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, "%s (%s) creates %s",
			secret.By.Name(), secret.By.Location(), why))
	}
}

func checkDeclared(c *manifest.Compilation, d decode.Located, ref decode.Reference, target decode.Located) {
	switch {
	case ref.Pull && !manifest.CanPullImages(target.Object.(*corev1.Secret).Type):
		const text = "%s (%s) has a type that cannot be used to pull images: " +
			"it must be %s, as `mainstay secret create --docker-registry` creates it"
		c.Reject(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, text,
			target.Name(), target.Location(), corev1.SecretTypeDockerConfigJson))
	case ref.Key != "" && !manifest.HasKey(target.Object, ref):
		c.Reject(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, "%s (%s) has no such key in its data%s",
			target.Name(), target.Location(), addKeyAdvice(target)))
	}
}
