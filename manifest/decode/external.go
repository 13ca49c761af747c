package decode

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// ExternalSecrets and their stores are built in, but a repository may also declare their CustomResourceDefinitions. In
// such a repository, an object that Mainstay cannot act on is a custom resource, and its problems are only notes.
// The same holds for Certificates and their issuers.

// otherProviders are the providers of External Secrets Operator that Mainstay does not support.
var otherProviders = strings.Fields(`
	akeyless alibaba aws azurekv barbican beyondtrust beyondtrustworkloadcredentials bitwardensecretsmanager chef
	cloudrusm conjur crd delinea device42 doppler dvls fake fortanix gcpsm github gitlab ibm infisical
	keepersecurity kubernetes nebiusmysterybox ngrok onboardbase onepassword onepasswordSDK oracle ovh passbolt
	passworddepot previder pulumi scaleway secretserver senhasegura volcengine yandexcertificatemanager
	yandexlockbox`)

// otherFields are fields of External Secrets Operator that Mainstay's types lack.
var otherFields = strings.Fields(`auth cert checkAndSet controller finalizers forwardInconsistent gcp iam jwt ldap
	manifest merge readYourWrites refreshInterval retrySettings sourceRef syncWindows templateFrom tls userPass`)

// withoutOtherFields removes from v the otherFields that are already rejected as unsupported. They would otherwise also
// be reported as misspelled.
func withoutOtherFields(
	kind object.Kind, v *yamltree.Value, rejected field.ErrorList, ignored map[string]bool,
) *yamltree.Value {
	others := otherFields
	if kind.Group == object.CertManagerVersion.Group {
		others, v = otherCertManagerFields, v.Without(ignored, "") // the types also lack the fields without effect
	} else if kind.Group == object.VerticalAutoscalingVersion.Group {
		others = otherVerticalFields
	} else if kind.Group != object.ExternalSecretsVersion.Group {
		return v
	}
	paths := map[string]bool{}
	for _, err := range rejected {
		paths[err.Field] = slices.Contains(others, err.Field[strings.LastIndexByte(err.Field, '.')+1:])
	}
	if len(paths) == 0 {
		return v
	}
	return v.Without(paths, "")
}

// decodeExternal reads v and returns true if it is an ExternalSecret or a store.
func (d *Decoder) decodeExternal(v *yamltree.Value) bool {
	version, name := yamltree.StringOf(v.Get("apiVersion")), yamltree.StringOf(v.Get("kind"))
	if !isExternalKind(schema.FromAPIVersionAndKind(version, name)) {
		return false
	}
	if d.isDecrypting || d.placeholders.SizeIn(v) > 0 { // it must get the same kind with and without the key
		d.declareBuiltIn(upgradeExternal(v))
		return true
	}
	trial := *d
	trial.Problems, trial.declarations, trial.unparsed = yamltree.Problems{}, nil, Unparsed{}
	trial.declareBuiltIn(upgradeExternal(v))
	if len(trial.Problems.List) == 0 {
		d.declarations = append(d.declarations, trial.declarations...)
		return true
	}
	d.decodeCustom(v)
	c := d.declarations[len(d.declarations)-1].candidate
	c.problemsIfUndefined = trial.Problems.List
	objectName := yamltree.StringOf(v.Get("metadata").Get("name"))
	c.unparsed.Add(name, objectName)
	if name == "ExternalSecret" {
		c.unparsed.Add("Secret", cmp.Or(yamltree.StringOf(v.Get("spec").Get("target").Get("name")), objectName))
	}
	if name == object.CertificateKind {
		c.unparsed.Add("Secret", yamltree.StringOf(v.Get("spec").Get("secretName")))
	}
	return true
}

// upgradeExternal converts from v1beta1 to v1, which has the same fields. It reduces the spec of a store with an
// unsupported provider to the provider's name.
func upgradeExternal(v *yamltree.Value) *yamltree.Value {
	if yamltree.StringOf(v.Get("apiVersion")) == object.CertManagerVersion.String() {
		return v
	}
	v = yamltree.CloneOf(v)
	v.Set("apiVersion", yamltree.NewString(object.ExternalSecretsVersion.String(), v.Get("apiVersion").Position))
	provider := v.Get("spec").Get("provider")
	if provider == nil || len(provider.Keys) != 1 || !slices.Contains(otherProviders, provider.Keys[0].Name) {
		return v
	}
	key := provider.Keys[0]
	provider = &yamltree.Value{Type: yamltree.Object, Position: key.Position}
	provider.Set("unsupported", yamltree.NewString(key.Name, key.Position))
	spec := &yamltree.Value{Type: yamltree.Object, Position: key.Position}
	spec.Set("provider", provider)
	v.Set("spec", spec)
	return v
}

// isExternalKind reports whether Mainstay implements this kind of External Secrets Operator or cert-manager.
func isExternalKind(gvk schema.GroupVersionKind) bool {
	if isCertManagerKind(gvk) {
		return true
	}
	if gvk.Group != object.ExternalSecretsVersion.Group || gvk.Version != "v1" && gvk.Version != "v1beta1" {
		return false
	}
	_, builtIn := object.ByGVK(object.ExternalSecretsVersion.WithKind(gvk.Kind))
	return builtIn
}

// isAlsoBuiltIn reports whether a kind is built in, although a repository may define it.
func isAlsoBuiltIn(gvk schema.GroupVersionKind) bool {
	return isExternalKind(gvk) || isTraefikKind(gvk) || isVerticalAutoscaler(gvk)
}

// inertNotes says why Mainstay does not act on an object of a built-in kind that stays a custom resource.
func inertNotes(d Located) (notes []object.Problem) {
	if !isAlsoBuiltIn(d.candidate.gvk) {
		return nil
	}
	for _, p := range d.candidate.problemsIfUndefined {
		p.Message += "; until then, the object is only stored"
		notes = append(notes, d.Relocate(p))
	}
	return notes
}
