package admit

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Account is what a Pod gets from its ServiceAccount. Unlike in Kubernetes, that includes no volume: the agent mounts
// the token if Automount is set. So containers keep their spec, and agents that know no tokens can still run the Pod.
type Account struct {
	AccountName string                        `json:"serviceAccountName,omitempty"`
	Automount   bool                          `json:"automount,omitempty"`
	PullSecrets []corev1.LocalObjectReference `json:"imagePullSecrets,omitempty"`
}

// HasAccounts reports whether all servers of the cluster know ServiceAccounts.
func HasAccounts(r state.Reader) bool {
	return tables.Level(r) >= object.KindFor[*corev1.ServiceAccount]().Since
}

// PullSecrets returns the pull Secrets of a Pod with this spec: its own, or else those of its account.
func PullSecrets(r state.Reader, namespace string, spec *corev1.PodSpec) []corev1.LocalObjectReference {
	if len(spec.ImagePullSecrets) > 0 || !HasAccounts(r) {
		return spec.ImagePullSecrets
	}
	key := state.Key{Namespace: namespace, Name: object.AccountOf(spec)}
	if account, ok := state.Get[*corev1.ServiceAccount](r, key); ok {
		return account.ImagePullSecrets
	}
	return nil
}

// addAccountOf adds the store's ServiceAccount for a Pod to the policy.
func (p *Policy) addAccountOf(r state.Reader, pod *corev1.Pod) {
	if p.Accounts = HasAccounts(r); !p.Accounts {
		return
	}
	key := state.Key{Namespace: pod.Namespace, Name: object.AccountOf(&pod.Spec)}
	if account, ok := state.Get[*corev1.ServiceAccount](r, key); ok {
		p.Add(account)
	}
}

// account returns what a Pod's account has for it. The default account need not be stored yet.
func (p *Policy) account(pod *corev1.Pod) Account {
	if !p.Accounts {
		return Account{}
	}
	a := Account{AccountName: object.AccountOf(&pod.Spec), Automount: true}
	if account := p.accounts[state.Key{Namespace: pod.Namespace, Name: a.AccountName}]; account != nil {
		a.Automount = ptr.Deref(account.AutomountServiceAccountToken, true)
		a.PullSecrets = account.ImagePullSecrets
	}
	return a
}

func (a Account) empty() bool { return a.AccountName == "" && !a.Automount && len(a.PullSecrets) == 0 }

// toRecord returns a without the part that needs no record. The loader drops the name "default" from manifests, and
// automountServiceAccountToken: true with it, so only admission can have set them. This saves most Pods an annotation.
func (a Account) toRecord() Account {
	if a.AccountName == object.DefaultAccount {
		a.AccountName, a.Automount = "", false
	}
	return a
}

// fromRecord is the inverse of toRecord.
func (a Account) fromRecord(pod *corev1.Pod) Account {
	if pod.Spec.ServiceAccountName == object.DefaultAccount {
		a.AccountName, a.Automount = object.DefaultAccount, object.MountsAccount(pod)
	}
	return a
}

func (a Account) missingIn(spec *corev1.PodSpec) Account {
	if spec.ServiceAccountName != "" {
		a.AccountName = ""
	}
	if spec.AutomountServiceAccountToken != nil {
		a.Automount = false
	}
	if len(spec.ImagePullSecrets) > 0 {
		a.PullSecrets = nil
	}
	return a
}

func (a Account) fill(spec *corev1.PodSpec) {
	if a.AccountName != "" {
		spec.ServiceAccountName = a.AccountName
	}
	if a.Automount {
		spec.AutomountServiceAccountToken = new(true)
	}
	if len(a.PullSecrets) > 0 {
		spec.ImagePullSecrets = slices.Clone(a.PullSecrets)
	}
}

func (a Account) removeFrom(spec *corev1.PodSpec) {
	if a.AccountName != "" {
		spec.ServiceAccountName = ""
	}
	if a.Automount {
		spec.AutomountServiceAccountToken = nil
	}
	if len(a.PullSecrets) > 0 {
		spec.ImagePullSecrets = nil
	}
}

// isProvided reports whether the cluster itself has put an object into its namespace. Quotas do not count it.
func isProvided(r state.Reader, obj object.Object) bool {
	kind, name := object.KindOf(obj), obj.GetName()
	provided := kind.Kind == "ServiceAccount" && name == object.DefaultAccount ||
		kind.Kind == "ConfigMap" && name == object.RootCA
	if !provided {
		return false
	}
	key := state.Key{Namespace: obj.GetNamespace(), Name: object.SourceName(kind, name)}
	_, declared := state.Get[*object.Source](r, key)
	return !declared
}
