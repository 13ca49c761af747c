package esapi

import (
	"cmp"
	"crypto/x509"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

const (
	defaultWebhookTimeout = 10 * time.Second
	maxWebhookTimeout     = time.Minute
)

func defaultSecretStore(obj addon.Object) {
	s := AsSecretStore(obj)
	if webhook := s.Spec.Provider.Webhook; webhook != nil {
		webhook.Method = cmp.Or(webhook.Method, http.MethodGet)
		webhook.Timeout = cmp.Or(webhook.Timeout, &metav1.Duration{Duration: defaultWebhookTimeout})
	}
	if cluster := s.Spec.Provider.Kubernetes; cluster != nil {
		cluster.RemoteNamespace = cmp.Or(cluster.RemoteNamespace, metav1.NamespaceDefault)
	}
	vault, _ := s.Spec.Provider.KV()
	if vault == nil {
		return
	}
	vault.Version = cmp.Or(vault.Version, "v2")
	if role := vault.Auth.AppRole; role != nil {
		role.Path = cmp.Or(role.Path, "approle")
	}
	if login := vault.Auth.Kubernetes; login != nil {
		login.MountPath = cmp.Or(login.MountPath, "kubernetes")
		if login.SecretRef != nil {
			login.SecretRef.Key = cmp.Or(login.SecretRef.Key, "token")
		}
	}
}

func validateSecretStore(base *addon.Validator, obj addon.Object) {
	v, at := validator{base}, field.NewPath("spec", "provider")
	s := AsSecretStore(obj)
	provider := &s.Spec.Provider
	isSet := map[string]bool{
		"vault":       provider.Vault != nil,
		"openBao":     provider.OpenBao != nil,
		"webhook":     provider.Webhook != nil,
		"onepassword": provider.OnePassword != nil,
		"kubernetes":  provider.Kubernetes != nil,
	}
	if provider.Unsupported != "" {
		isSet["unsupported"] = true
	}
	v.CheckOneOf(at, isSet)
	switch vault, name := provider.KV(); {
	case vault != nil:
		v.checkVault(at.Child(name), vault)
	case provider.OnePassword != nil:
		v.checkOnePassword(at.Child("onepassword"), provider.OnePassword)
	case provider.Kubernetes != nil:
		v.checkKubernetes(at.Child("kubernetes"), provider.Kubernetes)
	case provider.Webhook != nil:
		v.checkWebhook(at.Child("webhook"), provider.Webhook)
	}
	if bundle, _ := s.CA(); len(bundle) > 0 && !x509.NewCertPool().AppendCertsFromPEM(bundle) {
		v.Add(field.Invalid(at.Child(provider.Name(), "caBundle"), "", "must be PEM certificates, encoded in base64"))
	}
	for _, ref := range s.References() {
		v.checkStoreReference(s, ref)
	}
	v.checkConditions(field.NewPath("spec", "conditions"), s.Spec.Conditions)
}

func (v validator) checkServer(at *field.Path, address, example string) {
	u, err := url.Parse(address)
	if err != nil || !isHTTP(address) || u.Host == "" || u.User != nil || strings.ContainsAny(address, "?#") {
		v.Add(field.Invalid(at, "", "must be a URL such as "+example+", without credentials or a query"))
	}
}

func (v validator) checkOnePassword(at *field.Path, connect *OnePasswordProvider) {
	v.checkServer(at.Child("connectHost"), connect.ConnectHost, "http://connect.onepassword.svc:8080")
	at = at.Child("vaults")
	v.Fits(at, len(connect.Vaults))
	switch numbers := slices.Sorted(maps.Values(connect.Vaults)); {
	case len(numbers) == 0:
		v.Add(field.Required(at, "name at least one vault, such as {Production: 1}"))
	case len(slices.Compact(numbers)) < len(connect.Vaults):
		v.Add(field.Forbidden(at, "two vaults have the same number, so their order is unknown: change one"))
	}
}

// ownAPI matches the addresses at which a Pod reaches the API of its own cluster.
var ownAPI = regexp.MustCompile(`^(https://)?kubernetes\.default(\.svc(\.cluster\.local\.?)?)?(:443)?/?$`)

func (v validator) checkKubernetes(at *field.Path, cluster *KubernetesProvider) {
	if address := cluster.Server.URL; address != "" && !ownAPI.MatchString(address) {
		const text = "Secrets of other clusters cannot be read: remove this field to read those of this cluster, " +
			"or replace the store with `mainstay secret create`"
		v.Add(field.Forbidden(at.Child("server", "url"), text))
	}
	v.CheckName(at.Child("remoteNamespace"), cluster.RemoteNamespace, validation.IsDNS1123Label)
	if cluster.Auth.ServiceAccount == nil {
		v.Add(field.Required(at.Child("auth"), "set serviceAccount to an account that may read the Secrets"))
	}
}

func (v validator) checkVault(at *field.Path, vault *VaultProvider) {
	v.checkServer(at.Child("server"), vault.Server, "https://vault.example.com:8200")
	v.checkHeaders(at.Child("headers"), vault.Headers)
	auth := &vault.Auth
	at = at.Child("auth")
	v.CheckOneOf(at, map[string]bool{
		"tokenSecretRef": auth.TokenSecretRef != nil,
		"appRole":        auth.AppRole != nil,
		"kubernetes":     auth.Kubernetes != nil,
	})
	if role := auth.AppRole; role != nil {
		v.CheckOneOf(at.Child("appRole"), map[string]bool{"roleId": role.RoleID != "", "roleRef": role.RoleRef != nil})
		v.CheckOneOf(at.Child("appRole"), map[string]bool{"secretRef": role.SecretRef != nil})
	}
	if login := auth.Kubernetes; login != nil {
		v.Require(at.Child("kubernetes", "role"), login.Role)
		v.CheckOneOf(at.Child("kubernetes"), map[string]bool{
			"serviceAccountRef": login.ServiceAccountRef != nil,
			"secretRef":         login.SecretRef != nil,
		})
	}
}

func isHTTP(address string) bool {
	return strings.HasPrefix(address, "http://") || strings.HasPrefix(address, "https://")
}

func (v validator) checkWebhook(at *field.Path, webhook *WebhookProvider) {
	if !isHTTP(webhook.URL) && !strings.HasPrefix(webhook.URL, "{{") {
		v.Add(field.Invalid(at.Child("url"), "", "must begin with https:// or http://"))
	}
	if timeout := webhook.Timeout.Duration; timeout <= 0 || timeout > maxWebhookTimeout {
		v.Add(field.Invalid(at.Child("timeout"), timeout.String(), "must be more than 0s, and at most 1m"))
	}
	v.checkHeaders(at.Child("headers"), webhook.Headers)
	v.Fits(at.Child("secrets"), len(webhook.Secrets))
	for i, secret := range webhook.Secrets {
		at := at.Child("secrets").Index(i).Child("name")
		v.Require(at, secret.Name)
		if secret.Name == "remoteRef" {
			v.Add(field.Forbidden(at, "templates use this name for the requested key: choose another"))
		}
	}
}

func (v validator) checkHeaders(at *field.Path, headers map[string]string) {
	v.Fits(at, len(headers))
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		if !httpguts.ValidHeaderFieldName(name) || strings.EqualFold(name, "Host") {
			v.Add(field.Invalid(at.Key(name), "", "must be the name of an HTTP header other than Host"))
		}
	}
}

func (v validator) checkStoreReference(s *SecretStore, ref StoreReference) {
	at := field.NewPath(ref.Field)
	v.Require(at.Child("type"), ref.Kind)
	v.CheckName(at.Child("name"), ref.Name, validation.IsDNS1123Subdomain)
	if ref.Kind != "ServiceAccount" && !ref.Labeled {
		v.CheckName(at.Child("key"), ref.Key, validation.IsConfigMapKey)
	}
	if s.Namespace != "" && ref.Namespace != "" && ref.Namespace != s.Namespace {
		const text = "a SecretStore can use only objects in its own namespace: " +
			"remove this field, or use a ClusterSecretStore"
		v.Add(field.Forbidden(at.Child("namespace"), text))
	}
}

func (v validator) checkConditions(at *field.Path, conditions []StoreCondition) {
	if !v.Fits(at, len(conditions)) {
		return
	}
	for i, c := range conditions {
		at, options := at.Index(i), metavalidation.LabelSelectorValidationOptions{}
		v.Add(metavalidation.ValidateLabelSelector(c.NamespaceSelector, options, at.Child("namespaceSelector"))...)
		for j, pattern := range c.NamespaceRegexes {
			v.checkRegexp(at.Child("namespaceRegexes").Index(j), pattern)
		}
	}
}
