package check

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkAlerts checks that the Secrets and namespaces in spec.alerts exist. It never reads an address, because its
// problems would then reveal something about a Secret's value.
func checkAlerts(c *manifest.Compilation) {
	if c.Settings.Alerts == nil {
		return
	}
	for i, r := range c.Settings.Alerts.Receivers {
		at := fmt.Sprintf("spec.alerts.receivers[%d]", i)
		checkAddressSecret(c, at+".secretRef", r.SecretRef)
		for j, namespace := range r.Namespaces {
			checkRoutedNamespace(c, fmt.Sprintf("%s.namespaces[%d]", at, j), namespace)
		}
	}
	if heartbeat := c.Settings.Alerts.Heartbeat; heartbeat != nil {
		checkAddressSecret(c, "spec.alerts.heartbeat.secretRef", heartbeat.SecretRef)
	}
}

func checkAddressSecret(c *manifest.Compilation, field string, ref object.SecretKeyRef) {
	id := manifest.SecretID(ref.Namespace, ref.Name)
	key := decode.Reference{Kind: id.Kind, Name: ref.Name, Key: ref.Key}
	target, declared := c.ByID[id]
	switch {
	case !manifest.IsPlainArgument(ref.Name): // validation reports this, without repeating a pasted address
	case c.IsFetched(id):
		if secret := c.Created[id]; !secret.HasOtherKeys && !slices.Contains(secret.Keys, ref.Key) {
			c.Reject(c.Cluster.FieldProblem(object.CodeInvalidReference, field+".key", "%s (%s) creates no key %s",
				secret.By.Name(), secret.By.Location(), manifest.Argument(ref.Key, "of this name")))
		}
	case !declared && c.Unparsed.MayDeclare(id.Kind, id.Name):
	case !declared:
		c.Reject(manifest.MissingSecret(*c.Cluster, field+".name", id, manifest.LiteralFlags(ref.Key)))
	case !manifest.HasKey(target.Object, key):
		const text = "Secret %s (%s) has no key %s in its data%s"
		c.Reject(c.Cluster.FieldProblem(object.CodeInvalidReference, field+".key", text,
			id, target.Location(), manifest.Argument(ref.Key, "of this name"), addKeyAdvice(target)))
	}
}

// checkRoutedNamespace rejects a misspelled namespace, whose receiver would never get an alert.
func checkRoutedNamespace(c *manifest.Compilation, field, name string) {
	id := decode.Identity{Kind: "Namespace", Name: name}
	if object.IsBuiltInNamespace(name) || !c.IsMissing(id) {
		return
	}
	const text = "namespace %q is not declared in the repository: correct the name, or remove it here"
	c.RejectUndeclared(id, c.Cluster.FieldProblem(object.CodeUndeclaredReference, field, text, display.Shorten(name)))
}
