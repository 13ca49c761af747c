// Package serviceaccount gives each namespace the ServiceAccount "default" and the ConfigMap kube-root-ca.crt. It
// leaves them alone if the repository declares them. Tokens are issued by package apiserver. Start at Controller.
package serviceaccount

import (
	"encoding/pem"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Controller returns the controller. Its keys are the names of namespaces.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "service-accounts",
		Triggers: []engine.Trigger{
			engine.Each(engine.Self[*corev1.Namespace]),
			engine.Any[*object.Cluster](addNamespacesWithoutAccount),
			engine.Any[*object.Authority](engine.All[*corev1.Namespace]),
			engine.Each(namespaceOf[*corev1.ServiceAccount](podspec.DefaultAccount)),
			engine.Each(namespaceOf[*corev1.ConfigMap](podspec.RootCA)),
		},
		Reconcile: reconcile,
	}
}

// namespaceOf returns a function that maps objects with this name to their namespace.
func namespaceOf[T object.Object](name string) func(T) (state.Key, bool) {
	return func(o T) (state.Key, bool) { return state.Key{Name: o.GetNamespace()}, o.GetName() == name }
}

// addNamespacesWithoutAccount adds the namespaces without a default account. During an upgrade, no namespace has one
// until all servers support ServiceAccounts.
func addNamespacesWithoutAccount(r state.Reader, add func(state.Key)) {
	for ns := range state.List[*corev1.Namespace](r, "") {
		if !hasDefaultAccount(r, ns.Name) {
			add(state.KeyOf(ns))
		}
	}
}

func hasDefaultAccount(r state.Reader, namespace string) bool {
	_, ok := state.Get[*corev1.ServiceAccount](r, state.Key{Namespace: namespace, Name: podspec.DefaultAccount})
	return ok
}

func reconcile(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	if _, exists := state.Get[*corev1.Namespace](tx, key); !exists || !admission.SupportsServiceAccounts(tx) {
		return 0, nil
	}
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: key.Name, Name: podspec.DefaultAccount}}
	if !hasDefaultAccount(tx, key.Name) && !tables.IsDeclared(tx, account) {
		tx.Create(account)
	}
	if authority, ok := state.Get[*object.Authority](tx, state.Key{Name: object.AuthorityName}); ok {
		publishRootCA(tx, key.Name, trustedRoots(authority.Spec.Certificates))
	}
	return 0, nil
}

// publishRootCA writes the CA's certificates to a namespace.
func publishRootCA(tx *state.Txn, namespace, certificates string) {
	wanted := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: podspec.RootCA},
		Data:       map[string]string{corev1.ServiceAccountRootCAKey: certificates},
	}
	live, exists := state.Get[*corev1.ConfigMap](tx, state.KeyOf(wanted))
	switch {
	case tables.IsDeclared(tx, wanted):
	case !exists:
		tx.Create(wanted)
	case !maps.Equal(live.Data, wanted.Data):
		changed := *live
		changed.Data = wanted.Data
		tx.Update(&changed)
	}
}

// trustedRoots returns the certificates of the CA that clients must trust. During a rotation, there are three
// certificates. The second is omitted: it is cross-signed, and only links the new CA to the old CA.
func trustedRoots(certificates []byte) (trusted string) {
	const crossSigned = 1
	for i := 0; ; i++ {
		var block *pem.Block
		block, certificates = pem.Decode(certificates)
		if block == nil {
			return trusted
		}
		if i != crossSigned {
			trusted += string(pem.EncodeToMemory(block))
		}
	}
}
