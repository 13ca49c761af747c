package esapi

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

// The kinds of secret stores.
const (
	SecretStoreKind        = "SecretStore"
	ClusterSecretStoreKind = "ClusterSecretStore"
)

// SecretStore says where the ExternalSecrets of one namespace fetch their values.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type SecretStore struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   SecretStoreSpec   `json:"spec"`
	Status SecretStoreStatus `json:"status,omitzero"`
}

// ClusterSecretStore is a SecretStore for all namespaces.
// +k8s:deepcopy-gen=true
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ClusterSecretStore SecretStore

// AsSecretStore returns a store of either kind as a SecretStore that shares its memory, and nil for other objects. A
// ClusterSecretStore has no namespace.
func AsSecretStore(obj addon.Object) *SecretStore {
	if store, ok := obj.(*ClusterSecretStore); ok {
		return (*SecretStore)(store)
	}
	store, _ := obj.(*SecretStore)
	return store
}

// SecretStoreSpec describes a store.
// +k8s:deepcopy-gen=true
type SecretStoreSpec struct {
	Provider SecretProvider `json:"provider"`
	// Conditions limit the namespaces that may use a ClusterSecretStore. One of them must match.
	Conditions []StoreCondition `json:"conditions,omitempty"`
}

// SecretStoreStatus says whether the last fetch could reach the store and log in.
// +k8s:deepcopy-gen=true
type SecretStoreStatus struct {
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// Ready returns the Ready condition. It is zero before the first fetch.
func (s *SecretStore) Ready() metav1.Condition {
	return addon.Condition(s.Status.Conditions, addon.ConditionReady)
}

// StoreCondition matches a namespace if any of its fields does.
// +k8s:deepcopy-gen=true
type StoreCondition struct {
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector,omitempty"`
	Namespaces        []string              `json:"namespaces,omitempty"`
	NamespaceRegexes  []string              `json:"namespaceRegexes,omitempty"`
}

// SecretProvider has exactly one field set.
// +k8s:deepcopy-gen=true
type SecretProvider struct {
	Vault   *VaultProvider   `json:"vault,omitempty"`
	OpenBao *VaultProvider   `json:"openBao,omitempty"`
	Webhook *WebhookProvider `json:"webhook,omitempty"`

	OnePassword *OnePasswordProvider `json:"onepassword,omitempty"`
	Kubernetes  *KubernetesProvider  `json:"kubernetes,omitempty"`
	// Unsupported is the name of any other provider. Its settings are not stored.
	Unsupported string `json:"unsupported,omitempty" unlisted:"true"`
}

// KV returns the settings of Vault or OpenBao with the name of their field, or nil.
func (p *SecretProvider) KV() (settings *VaultProvider, field string) {
	if p.OpenBao != nil {
		return p.OpenBao, "openBao"
	}
	return p.Vault, "vault"
}

// Name returns the provider's name, as manifests spell it.
func (p *SecretProvider) Name() string {
	switch settings, field := p.KV(); {
	case settings != nil:
		return field
	case p.OnePassword != nil:
		return "onepassword"
	case p.Kubernetes != nil:
		return "kubernetes"
	}
	return cmp.Or(p.Unsupported, "webhook")
}

// Address returns the URL of the provider's server with the name of its field. Both are "" if it has no fixed URL.
func (p *SecretProvider) Address() (url, field string) {
	if vault, _ := p.KV(); vault != nil {
		return vault.Server, "server"
	}
	if p.OnePassword != nil {
		return p.OnePassword.ConnectHost, "connectHost"
	}
	return "", ""
}

// OnePasswordProvider reads items from a 1Password Connect server.
// +k8s:deepcopy-gen=true
type OnePasswordProvider struct {
	ConnectHost string          `json:"connectHost"`
	Vaults      map[string]int  `json:"vaults"` // by name or ID; the lowest number is searched first
	Auth        OnePasswordAuth `json:"auth"`
}

// OnePasswordAuth says how to log in to Connect.
type OnePasswordAuth struct {
	SecretRef OnePasswordToken `json:"secretRef"`
}

// OnePasswordToken names the access token for Connect.
type OnePasswordToken struct {
	ConnectTokenSecretRef SecretKeyRef `json:"connectTokenSecretRef"`
}

// KubernetesProvider reads the Secrets of one namespace of this cluster.
// +k8s:deepcopy-gen=true
type KubernetesProvider struct {
	RemoteNamespace string           `json:"remoteNamespace,omitempty"`
	Server          KubernetesServer `json:"server,omitzero"`
	Auth            KubernetesAuth   `json:"auth"`
}

// KubernetesServer must name this cluster. Nothing connects to it.
// +k8s:deepcopy-gen=true
type KubernetesServer struct {
	URL        string      `json:"url,omitempty"`
	CABundle   []byte      `json:"caBundle,omitempty"`
	CAProvider *CAProvider `json:"caProvider,omitempty"`
}

// KubernetesAuth names the account whose permissions apply.
// +k8s:deepcopy-gen=true
type KubernetesAuth struct {
	ServiceAccount *AccountRef `json:"serviceAccount,omitempty"`
}

// VaultProvider reads the KV secrets engine of Vault or OpenBao.
// +k8s:deepcopy-gen=true
type VaultProvider struct {
	Server     string            `json:"server"`
	Path       string            `json:"path,omitempty"`    // the engine's mount path
	Version    string            `json:"version,omitempty"` // v1 or v2
	Namespace  string            `json:"namespace,omitempty"`
	Headers    map[string]string `json:"headers,omitempty"`
	CABundle   []byte            `json:"caBundle,omitempty"`
	CAProvider *CAProvider       `json:"caProvider,omitempty"`
	Auth       VaultAuth         `json:"auth"`
}

// VaultAuth has exactly one method set.
// +k8s:deepcopy-gen=true
type VaultAuth struct {
	Namespace      string           `json:"namespace,omitempty"` // the Vault namespace to log in to
	TokenSecretRef *SecretKeyRef    `json:"tokenSecretRef,omitempty"`
	AppRole        *VaultAppRole    `json:"appRole,omitempty"`
	Kubernetes     *VaultKubernetes `json:"kubernetes,omitempty"`
}

// VaultAppRole logs in with a role ID and a secret ID.
// +k8s:deepcopy-gen=true
type VaultAppRole struct {
	Path      string        `json:"path,omitempty"`
	RoleID    string        `json:"roleId,omitempty"`
	RoleRef   *SecretKeyRef `json:"roleRef,omitempty"`
	SecretRef *SecretKeyRef `json:"secretRef,omitempty"`
}

// VaultKubernetes logs in with a service account token.
// +k8s:deepcopy-gen=true
type VaultKubernetes struct {
	MountPath         string        `json:"mountPath,omitempty"`
	Role              string        `json:"role"`
	ServiceAccountRef *AccountRef   `json:"serviceAccountRef,omitempty"`
	SecretRef         *SecretKeyRef `json:"secretRef,omitempty"`
}

// AccountRef names a ServiceAccount, and the audiences of its token.
// +k8s:deepcopy-gen=true
type AccountRef struct {
	Name      string   `json:"name"`
	Namespace string   `json:"namespace,omitempty"`
	Audiences []string `json:"audiences,omitempty"`
}

// SecretKeyRef names a key of a Secret.
type SecretKeyRef struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace,omitempty"`
	Key       string `json:"key,omitempty"`
}

// CAProvider names the key of a Secret or ConfigMap that holds CA certificates.
type CAProvider struct {
	Type      string `json:"type"`
	Name      string `json:"name"`
	Namespace string `json:"namespace,omitempty"`
	Key       string `json:"key,omitempty"`
}

// WebhookProvider fetches each value with one HTTP request. URL, Headers, Body and Result are Go templates.
// +k8s:deepcopy-gen=true
type WebhookProvider struct {
	URL        string            `json:"url"`
	Method     string            `json:"method,omitempty"`
	Headers    map[string]string `json:"headers,omitempty"`
	Body       string            `json:"body,omitempty"`
	Timeout    *metav1.Duration  `json:"timeout,omitempty"`
	Result     WebhookResult     `json:"result,omitzero"`
	Secrets    []WebhookSecret   `json:"secrets,omitempty"`
	CABundle   []byte            `json:"caBundle,omitempty"`
	CAProvider *CAProvider       `json:"caProvider,omitempty"`
}

// WebhookResult selects the value in a response. Without a JSONPath, the value is the whole body.
type WebhookResult struct {
	JSONPath string `json:"jsonPath,omitempty"`
}

// WebhookSecret makes all keys of a Secret available to the templates, under Name.
type WebhookSecret struct {
	Name      string       `json:"name"`
	SecretRef SecretKeyRef `json:"secretRef"`
}

// WebhookSecretLabel must have the value "webhook" on each Secret that a webhook's templates may read.
const WebhookSecretLabel = "external-secrets.io/type"

// StoreReference is a store's reference to a Secret, ConfigMap or ServiceAccount.
type StoreReference struct {
	Field     string // the path of the reference in the store's manifest
	Kind      string
	Namespace string // as written; see NamespaceOf
	Name      string
	Key       string // "" for the whole object
	Labeled   bool   // the Secret needs WebhookSecretLabel
}

// NamespaceOf returns the namespace of a store's reference, given the reference's own namespace and that of the
// ExternalSecret. A SecretStore can refer only to its own namespace.
func (s *SecretStore) NamespaceOf(named, user string) string { return cmp.Or(s.Namespace, named, user) }

// References lists the objects that a store reads.
func (s *SecretStore) References() (refs []StoreReference) {
	at := "spec.provider." + s.Spec.Provider.Name() + "."
	add := func(field, kind, namespace, name, key string) {
		refs = append(refs, StoreReference{Field: at + field, Kind: kind, Namespace: namespace, Name: name, Key: key})
	}
	addSecret := func(field string, ref *SecretKeyRef) {
		if ref != nil {
			add(field, "Secret", ref.Namespace, ref.Name, ref.Key)
		}
	}
	if _, ca := s.CA(); ca != nil {
		add("caProvider", ca.Type, ca.Namespace, ca.Name, ca.Key)
	}
	if webhook := s.Spec.Provider.Webhook; webhook != nil {
		for i, secret := range webhook.Secrets {
			addSecret(fmt.Sprintf("secrets[%d].secretRef", i), &secret.SecretRef)
			refs[len(refs)-1].Labeled = true
		}
	}
	if connect := s.Spec.Provider.OnePassword; connect != nil {
		addSecret("auth.secretRef.connectTokenSecretRef", &connect.Auth.SecretRef.ConnectTokenSecretRef)
	}
	if cluster := s.Spec.Provider.Kubernetes; cluster != nil && cluster.Auth.ServiceAccount != nil {
		ref := cluster.Auth.ServiceAccount
		add("auth.serviceAccount", "ServiceAccount", ref.Namespace, ref.Name, "")
	}
	vault, _ := s.Spec.Provider.KV()
	if vault == nil {
		return refs
	}
	addSecret("auth.tokenSecretRef", vault.Auth.TokenSecretRef)
	if role := vault.Auth.AppRole; role != nil {
		addSecret("auth.appRole.roleRef", role.RoleRef)
		addSecret("auth.appRole.secretRef", role.SecretRef)
	}
	if login := vault.Auth.Kubernetes; login != nil {
		addSecret("auth.kubernetes.secretRef", login.SecretRef)
		if ref := login.ServiceAccountRef; ref != nil {
			add("auth.kubernetes.serviceAccountRef", "ServiceAccount", ref.Namespace, ref.Name, "")
		}
	}
	return refs
}

// CA returns the CA certificates that the store's server must chain to. Without any, the system's are trusted.
func (s *SecretStore) CA() (bundle []byte, provider *CAProvider) {
	if vault, _ := s.Spec.Provider.KV(); vault != nil {
		return vault.CABundle, vault.CAProvider
	}
	if webhook := s.Spec.Provider.Webhook; webhook != nil {
		return webhook.CABundle, webhook.CAProvider
	}
	return nil, nil
}

// Admits reports whether the store's conditions let the ExternalSecrets of a namespace use it.
func (s *SecretStore) Admits(namespace string, namespaceLabels map[string]string) bool {
	all := labels.Merge(namespaceLabels, labels.Set{corev1.LabelMetadataName: namespace})
	matchesName := func(pattern string) bool {
		matches, _ := regexp.MatchString(pattern, namespace) // validation rejects invalid patterns
		return matches
	}
	return len(s.Spec.Conditions) == 0 || slices.ContainsFunc(s.Spec.Conditions, func(c StoreCondition) bool {
		selector, err := metav1.LabelSelectorAsSelector(c.NamespaceSelector)
		return err == nil && selector.Matches(all) ||
			slices.Contains(c.Namespaces, namespace) || slices.ContainsFunc(c.NamespaceRegexes, matchesName)
	})
}
