package admission

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// AccountFields are what a Pod gets from its ServiceAccount. Unlike in Kubernetes, the Pod gets no token volume: the
// agent mounts the token if Automount is set. So containers keep their spec, and agents without token support can still
// run the Pod.
type AccountFields struct {
	AccountName string                        `json:"serviceAccountName,omitempty"`
	Automount   bool                          `json:"automount,omitempty"`
	PullSecrets []corev1.LocalObjectReference `json:"imagePullSecrets,omitempty"`
}

// SupportsServiceAccounts reports whether all servers of the cluster support ServiceAccounts.
func SupportsServiceAccounts(r state.Reader) bool {
	return tables.Level(r) >= object.KindFor[*corev1.ServiceAccount]().Since
}

// PullSecrets returns the pull Secrets of a Pod with this spec. If the spec lists none, it returns the pull Secrets of
// the Pod's ServiceAccount.
func PullSecrets(r state.Reader, namespace string, spec *corev1.PodSpec) []corev1.LocalObjectReference {
	if len(spec.ImagePullSecrets) > 0 || !SupportsServiceAccounts(r) {
		return spec.ImagePullSecrets
	}
	key := state.Key{Namespace: namespace, Name: podspec.AccountOf(spec)}
	if account, ok := state.Get[*corev1.ServiceAccount](r, key); ok {
		return account.ImagePullSecrets
	}
	return nil
}

// addAccountOf adds the store's ServiceAccount for a Pod to the policy.
func (p *Policy) addAccountOf(r state.Reader, pod *corev1.Pod) {
	p.Accounts = SupportsServiceAccounts(r)
	if !p.Accounts {
		return
	}
	key := state.Key{Namespace: pod.Namespace, Name: podspec.AccountOf(&pod.Spec)}
	if account, ok := state.Get[*corev1.ServiceAccount](r, key); ok {
		p.Add(account)
	}
}

// accountFields returns the fields that a Pod gets from its account. The default account need not be stored yet.
func (p *Policy) accountFields(pod *corev1.Pod) AccountFields {
	if !p.Accounts {
		return AccountFields{}
	}
	a := AccountFields{AccountName: podspec.AccountOf(&pod.Spec), Automount: true}
	if account := p.accounts[state.Key{Namespace: pod.Namespace, Name: a.AccountName}]; account != nil {
		a.Automount = ptr.Deref(account.AutomountServiceAccountToken, true)
		a.PullSecrets = account.ImagePullSecrets
	}
	return a
}

func (a AccountFields) empty() bool {
	return a.AccountName == "" && !a.Automount && len(a.PullSecrets) == 0
}

// toRecord clears the fields that need not be recorded. The loader drops the account name "default" from manifests,
// together with automountServiceAccountToken: true. So only admission can have set these two values. This saves most
// Pods an annotation.
func (a AccountFields) toRecord() AccountFields {
	if a.AccountName == podspec.DefaultAccount {
		a.AccountName, a.Automount = "", false
	}
	return a
}

// fromRecord is the inverse of toRecord.
func (a AccountFields) fromRecord(pod *corev1.Pod) AccountFields {
	if pod.Spec.ServiceAccountName == podspec.DefaultAccount {
		a.AccountName, a.Automount = podspec.DefaultAccount, podspec.MountsAccount(pod)
	}
	return a
}

func (a AccountFields) unsetIn(spec *corev1.PodSpec) AccountFields {
	clearIfSet(&a.AccountName, spec.ServiceAccountName)
	clearIfSet(&a.Automount, spec.AutomountServiceAccountToken)
	if len(spec.ImagePullSecrets) > 0 {
		a.PullSecrets = nil
	}
	return a
}

func (a AccountFields) fill(spec *corev1.PodSpec) {
	spec.ServiceAccountName = cmp.Or(a.AccountName, spec.ServiceAccountName)
	if a.Automount {
		spec.AutomountServiceAccountToken = new(true)
	}
	if len(a.PullSecrets) > 0 {
		spec.ImagePullSecrets = slices.Clone(a.PullSecrets)
	}
}

func (a AccountFields) removeFrom(spec *corev1.PodSpec) {
	clearIfSet(&spec.ServiceAccountName, a.AccountName)
	clearIfSet(&spec.AutomountServiceAccountToken, a.Automount)
	if len(a.PullSecrets) > 0 {
		spec.ImagePullSecrets = nil
	}
}
