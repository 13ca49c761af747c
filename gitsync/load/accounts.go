package load

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

const (
	accountKind    = "ServiceAccount"
	automountField = "automountServiceAccountToken"
)

// accountFacts say how a Pod spec uses its ServiceAccount.
type accountFacts struct {
	name  string
	field string // names the account or, for the default account, asks for a token
	at    position
}

// accountOf returns the facts of the Pod spec in obj, or nil if there is nothing to check. written is the manifest,
// including the fields that are dropped.
func accountOf(obj object.Object, written *value) *accountFacts {
	spec, at := object.PodSpec(obj)
	if spec == nil {
		return nil
	}
	f := &accountFacts{name: object.AccountOf(spec), field: at + ".serviceAccountName"}
	switch {
	case f.name == object.DefaultAccount:
		if v, _, found := written.place(at); !found || scalar(v.get(automountField)) != "true" {
			return nil
		}
		f.field = at + "." + automountField
	case spec.ServiceAccountName == "":
		f.field = at + ".serviceAccount"
	}
	_, f.at, _ = written.place(f.field)
	return f
}

// accountSecrets records the pull Secrets of a ServiceAccount.
func (f *facts) accountSecrets(account *corev1.ServiceAccount, v *value) {
	for i, ref := range account.ImagePullSecrets {
		field := fmt.Sprintf("imagePullSecrets[%d]", i)
		f.refer(reference{kind: "Secret", name: ref.Name, field: field, pull: true}, "name", v)
	}
}

// account reports a Pod spec whose ServiceAccount is not declared, or cannot give it the token that it asks for.
func (c *cross) account(d located, missed *unread) {
	f := d.admission.account
	if f == nil {
		return
	}
	id := identity{kind: accountKind, namespace: d.id.namespace, name: f.name}
	target, declared := c.byIdentity[id]
	if f.name != object.DefaultAccount {
		if !declared && !missed.mayDeclare(accountKind, f.name) {
			const text = "ServiceAccount %s is not declared in the repository: add it, or remove this field"
			c.add(d.problem(f.at, f.field, text, id.shown()))
		}
		return
	}
	if !declared {
		return
	}
	account, ok := target.Object.(*corev1.ServiceAccount)
	if ok && !ptr.Deref(account.AutomountServiceAccountToken, true) {
		const text = "ServiceAccount %s (%s) turns tokens off, and Pods cannot override that " +
			"for the default account: give this Pod a ServiceAccount of its own"
		c.add(d.problem(f.at, f.field, text, id.shown(), target.place()))
	}
}

// isRootCA reports whether the cluster itself provides what a reference names.
func (ref reference) isRootCA() bool {
	return ref.kind == "ConfigMap" && ref.name == object.RootCA &&
		(ref.key == "" || ref.key == corev1.ServiceAccountRootCAKey)
}
