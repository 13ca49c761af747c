package externalsecrets

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// otherProviders are the providers of External Secrets Operator that Mainstay does not support.
var otherProviders = strings.Fields(`
	akeyless alibaba aws azurekv barbican beyondtrust beyondtrustworkloadcredentials bitwardensecretsmanager chef
	cloudrusm conjur crd delinea device42 doppler dvls fake fortanix gcpsm github gitlab ibm infisical
	keepersecurity nebiusmysterybox ngrok onboardbase onepasswordSDK oracle ovh passbolt passworddepot previder
	pulumi scaleway secretserver senhasegura volcengine yandexcertificatemanager yandexlockbox`)

// Adapt reduces the spec of a store with an unsupported provider to the provider's name. See decode.Addon.
func Adapt(v *yamltree.Value) *yamltree.Value {
	isOurs := yamltree.StringOf(v.Get("apiVersion")) == esapi.Tool.Version.String()
	provider := v.Get("spec").Get("provider")
	if !isOurs || provider == nil || len(provider.Keys) != 1 {
		return v
	}
	key := provider.Keys[0]
	if !slices.Contains(otherProviders, key.Name) {
		return v
	}
	provider = &yamltree.Value{Type: yamltree.Object, Position: key.Position}
	provider.Set("unsupported", yamltree.NewString(key.Name, key.Position))
	spec := &yamltree.Value{Type: yamltree.Object, Position: key.Position}
	spec.Set("provider", provider)
	return v.With("spec", spec)
}
