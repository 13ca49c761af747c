package check

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

func (c *checker) checkNamespace(d decode.Located, unparsed *decode.Unparsed) {
	name := d.ID.Namespace
	if !d.Kind.Namespaced || object.IsBuiltInNamespace(name) {
		return
	}
	id := decode.Identity{Kind: "Namespace", Name: name}
	if _, ok := c.byIdentity[id]; !ok && !unparsed.MayDeclare("Namespace", name) {
		const text = "namespace %q is not declared in the repository: add a Namespace with this name"
		c.addUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, d.Facts.Namespace, "metadata.namespace", text,
			object.Shorten(name)))
	}
}

func (c *checker) checkReferences(d decode.Located, unparsed *decode.Unparsed) {
	alternative := adviceFor(d, "set optional: true", "replace `external` with a `file`")
	for _, ref := range d.Facts.Refs {
		id := decode.Identity{Kind: ref.Kind, Namespace: d.ID.Namespace, Name: ref.Name}
		target, ok := c.byIdentity[id]
		switch {
		case c.isFetched(id):
			c.checkFetchedReference(d, ref, c.fetched[id])
		case c.isIssued(id):
			c.checkIssuedReference(d, ref, c.issued[id])
		case !ok && (ref.Item || ref.IsRootCA() || unparsed.MayDeclare(ref.Kind, ref.Name)):
		case ref.Pull && !ok:
			const text = "Secret %s is not declared in the repository: " +
				"create it with %s, or remove this entry and run docker login on the nodes"
			c.addUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, ref.Pos, ref.Field, text,
				id.String(), createCommand(id, registryFlags)))
		case ref.Pull:
			if problem := pullSecretProblem(target); problem != "" {
				c.add(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, "Secret %s %s",
					id.String(), problem))
			}
		case !ok && ref.Kind == "Secret":
			const text = "Secret %s is not declared in the repository: create it with %s, or %s"
			c.addUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, ref.Pos, ref.Field, text,
				id.String(), createCommand(id, literalFlags(c.secretKeys()[id])), alternative))
		case !ok:
			const text = "%s %s is not declared in the repository: add it, or %s"
			c.addUndeclared(id, d.ProblemAt(object.CodeUndeclaredReference, ref.Pos, ref.Field, text,
				ref.Kind, id.String(), alternative))
		case ref.Key != "" && !hasKey(target.Object, ref):
			const text = "%s %s (%s) has no such key in its data%s"
			c.add(d.ProblemAt(object.CodeInvalidReference, ref.Pos, ref.Field, text,
				ref.Kind, id.String(), target.Location(), addKeyAdvice(target)))
		}
	}
}

// pullSecretProblem returns why a Secret cannot be used to pull images, or "" if it can.
func pullSecretProblem(target decode.Located) string {
	secret, ok := target.Object.(*corev1.Secret)
	if !ok || secret.Type == corev1.SecretTypeDockerConfigJson || secret.Type == corev1.SecretTypeDockercfg {
		return ""
	}
	const text = "(%s) has a type that cannot be used to pull images: " +
		"it must be %s, as `mainstay secret create --docker-registry` creates it"
	return fmt.Sprintf(text, target.Location(), corev1.SecretTypeDockerConfigJson)
}

func hasKey(obj object.Object, ref decode.Reference) bool {
	key := ref.Key
	switch o := obj.(type) {
	case *corev1.ConfigMap:
		_, ok := o.Data[key]
		_, binary := o.BinaryData[key]
		return ok || binary && ref.Mounted
	case *corev1.Secret:
		_, ok := o.Data[key]
		return ok
	}
	return false
}
