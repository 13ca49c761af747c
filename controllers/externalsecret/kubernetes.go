package externalsecret

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/rbac"
	"github.com/mainstay-cluster/mainstay/cluster/serviceaccount"
	"github.com/mainstay-cluster/mainstay/controllers/externalsecret/secretstore"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/state"
)

// clusterSecrets returns the provider kubernetes. It reads only the values that the API would show to the store's
// account. The permission comes first, so that an error does not reveal which Secrets exist.
func (t *task) clusterSecrets(r state.Reader, spec *esapi.KubernetesProvider) *secretstore.Kubernetes {
	ref := spec.Auth.ServiceAccount
	key := t.resolve("ServiceAccount", ref.Namespace, ref.Name).key
	account := serviceaccount.Binding{Namespace: key.Namespace, Account: serviceaccount.Ref{Name: key.Name}}
	user := rbac.User{Name: account.User(), Groups: account.Groups()}
	policy := rbac.New(r)
	authorize := func(verb, name string) error {
		access := rbac.Access{Verb: verb, Resource: "secrets", Namespace: spec.RemoteNamespace}
		access.Name = name
		if policy.Allows(user, access) && policy.AllowsValues(user, access) {
			return nil
		}
		const text = "ServiceAccount %s may not read the values: " +
			"bind it to a Role in the store's remoteNamespace that allows %s on secrets"
		return fmt.Errorf(text, key, verb)
	}
	return &secretstore.Kubernetes{
		Get: func(name string) (*corev1.Secret, error) {
			if err := authorize("get", name); err != nil {
				return nil, err
			}
			secret, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: spec.RemoteNamespace, Name: name})
			if !ok {
				return nil, errors.New("the store's remoteNamespace has no such Secret")
			}
			return secret, nil
		},
		List: func() ([]*corev1.Secret, error) {
			if err := authorize("list", ""); err != nil {
				return nil, err
			}
			// The target would otherwise contain itself, and grow with each refresh.
			isTarget := func(s *corev1.Secret) bool { return s.Namespace == t.Namespace && s.Name == t.TargetName() }
			return slices.DeleteFunc(slices.Collect(state.List[*corev1.Secret](r, spec.RemoteNamespace)), isTarget), nil
		},
	}
}
