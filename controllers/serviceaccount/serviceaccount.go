// Package serviceaccount gives each namespace the ServiceAccount "default" and the ConfigMap kube-root-ca.crt. It
// leaves them alone if the repository declares them. Tokens are issued by package api. Start at Controller.
package serviceaccount

import (
	"encoding/pem"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/admit"
)

// Controller returns the controller. Its keys are the names of namespaces.
func Controller() engine.Controller {
	return engine.Controller{
		Name: "service-accounts",
		Triggers: []engine.Trigger{
			engine.Each(engine.Self[*corev1.Namespace]),
			engine.EachMany(func(r state.Reader, _ *object.Cluster, add func(state.Key)) { addIncomplete(r, add) }),
			engine.EachMany(func(r state.Reader, _ *object.Authority, add func(state.Key)) {
				for ns := range state.List[*corev1.Namespace](r, "") {
					add(state.KeyOf(ns))
				}
			}),
			engine.Each(namespaceOf[*corev1.ServiceAccount](object.DefaultAccount)),
			engine.Each(namespaceOf[*corev1.ConfigMap](object.RootCA)),
		},
		Reconcile: reconcile,
	}
}

// namespaceOf returns a function that maps objects with this name to their namespace.
func namespaceOf[T object.Object](name string) func(T) (state.Key, bool) {
	return func(o T) (state.Key, bool) { return state.Key{Name: o.GetNamespace()}, o.GetName() == name }
}

// addIncomplete adds the namespaces without a default account. They all lack one until an upgrade is complete.
func addIncomplete(r state.Reader, add func(state.Key)) {
	for ns := range state.List[*corev1.Namespace](r, "") {
		if !hasDefaultAccount(r, ns.Name) {
			add(state.KeyOf(ns))
		}
	}
}

func hasDefaultAccount(r state.Reader, namespace string) bool {
	_, ok := state.Get[*corev1.ServiceAccount](r, state.Key{Namespace: namespace, Name: object.DefaultAccount})
	return ok
}

func reconcile(tx *state.Txn, key state.Key, _ time.Time) (time.Duration, error) {
	if _, exists := state.Get[*corev1.Namespace](tx, key); !exists || !admit.HasAccounts(tx) {
		return 0, nil
	}
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: key.Name, Name: object.DefaultAccount}}
	if !hasDefaultAccount(tx, key.Name) && !declared(tx, account) {
		tx.Create(account)
	}
	if authority, ok := state.Get[*object.Authority](tx, state.Key{Name: object.AuthorityName}); ok {
		publish(tx, key.Name, roots(authority.Spec.Certificates))
	}
	return 0, nil
}

// publish writes the CA's certificates to a namespace.
func publish(tx *state.Txn, namespace, certificates string) {
	wanted := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: object.RootCA},
		Data:       map[string]string{corev1.ServiceAccountRootCAKey: certificates},
	}
	live, exists := state.Get[*corev1.ConfigMap](tx, state.KeyOf(wanted))
	switch {
	case declared(tx, wanted):
	case !exists:
		tx.Create(wanted)
	case !maps.Equal(live.Data, wanted.Data):
		changed := *live
		changed.Data = wanted.Data
		tx.Update(&changed)
	}
}

func declared(r state.Reader, o object.Object) bool {
	key := state.Key{Namespace: o.GetNamespace(), Name: object.SourceName(object.KindOf(o), o.GetName())}
	_, ok := state.Get[*object.Source](r, key)
	return ok
}

// roots returns the certificates of an Authority that clients must trust. During a rotation, the second of its three
// certificates only links the new CA to the former one.
func roots(certificates []byte) (trusted string) {
	const bridge = 1
	for i := 0; ; i++ {
		var block *pem.Block
		if block, certificates = pem.Decode(certificates); block == nil {
			return trusted
		}
		if i != bridge {
			trusted += string(pem.EncodeToMemory(block))
		}
	}
}
