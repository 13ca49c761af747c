package check

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkAlerts checks that the Secrets and namespaces in spec.alerts exist. It never reads an address, because its
// problems would then reveal something about a Secret's value.
func (c *checker) checkAlerts(unparsed *decode.Unparsed) {
	cluster := c.clusterSettings()
	if cluster == nil || cluster.Spec.Alerts == nil {
		return
	}
	for i, r := range cluster.Spec.Alerts.Receivers {
		at := fmt.Sprintf("spec.alerts.receivers[%d]", i)
		c.checkAddressSecret(at+".secretRef", r.SecretRef, unparsed)
		for j, namespace := range r.Namespaces {
			c.checkRoutedNamespace(fmt.Sprintf("%s.namespaces[%d]", at, j), namespace, unparsed)
		}
	}
	if heartbeat := cluster.Spec.Alerts.Heartbeat; heartbeat != nil {
		c.checkAddressSecret("spec.alerts.heartbeat.secretRef", heartbeat.SecretRef, unparsed)
	}
}

func (c *checker) checkAddressSecret(field string, ref object.SecretKeyRef, unparsed *decode.Unparsed) {
	id := decode.Identity{Kind: "Secret", Namespace: ref.Namespace, Name: ref.Name}
	key := decode.Reference{Kind: id.Kind, Name: ref.Name, Key: ref.Key}
	target, declared := c.byIdentity[id]
	switch {
	case !plainArgument.MatchString(ref.Name): // validation reports this, without repeating a pasted address
	case c.isFetched(id):
		creator := c.fetched[id]
		keys, complete := keysOf(creator.Object.(*object.ExternalSecret))
		if complete && !slices.Contains(keys, ref.Key) {
			c.add(c.cluster.FieldProblem(object.CodeInvalidReference, field+".key", "%s (%s) creates no key %s",
				creator.Title(), creator.Location(), argument(ref.Key, "of this name")))
		}
	case !declared && unparsed.MayDeclare(id.Kind, id.Name):
	case !declared:
		const text = "Secret %s is not declared in the repository: create it with %s"
		c.addUndeclared(id, c.cluster.FieldProblem(object.CodeUndeclaredReference, field+".name", text,
			id, createCommand(id, literalFlags([]string{argument(ref.Key, "KEY")}))))
	case !hasKey(target.Object, key):
		const text = "Secret %s (%s) has no key %s in its data%s"
		c.add(c.cluster.FieldProblem(object.CodeInvalidReference, field+".key", text,
			id, target.Location(), argument(ref.Key, "of this name"), addKeyAdvice(target)))
	}
}

// checkRoutedNamespace rejects a misspelled namespace, whose receiver would never get an alert.
func (c *checker) checkRoutedNamespace(field, name string, unparsed *decode.Unparsed) {
	id := decode.Identity{Kind: "Namespace", Name: name}
	_, declared := c.byIdentity[id]
	if declared || object.IsBuiltInNamespace(name) || unparsed.MayDeclare(id.Kind, name) {
		return
	}
	const text = "namespace %q is not declared in the repository: correct the name, or remove it here"
	c.addUndeclared(id, c.cluster.FieldProblem(object.CodeUndeclaredReference, field, text, object.Shorten(name)))
}
