package load

import (
	"sync"

	"github.com/mainstay-cluster/mainstay/manifest/addon/certmanager"
	"github.com/mainstay-cluster/mainstay/manifest/addon/externalsecrets"
	"github.com/mainstay-cluster/mainstay/manifest/addon/monitors"
	"github.com/mainstay-cluster/mainstay/manifest/addon/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/addon/traefik"
	"github.com/mainstay-cluster/mainstay/manifest/addon/vpa"
	"github.com/mainstay-cluster/mainstay/manifest/check"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/resolve"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// addon is what one foreign tool adds to each stage. Any part may be missing.
type addon struct {
	decode  decode.Addon
	resolve resolve.Addon
	check   check.Check
	survey  survey.Addon
}

// addons has a row for each foreign tool. A Certificate may use the Secret of an ExternalSecret, which may use that of
// a SealedSecret, so these come first. If unseal is nil, SealedSecrets get placeholders.
func addons(unseal sealed.Unseal) []addon {
	return []addon{
		{
			decode:  decode.Addon{Trim: sealed.TrimKey, Convert: sealed.Convert},
			resolve: resolve.Addon{Convert: unseal.Resolve},
			survey:  sealed.Survey,
		},
		{
			decode:  decode.Addon{Adapt: externalsecrets.Adapt},
			resolve: resolve.Addon{Imply: externalsecrets.Imply},
			check:   check.Notes(externalsecrets.Notes),
			survey:  externalsecrets.Survey,
		},
		{resolve: resolve.Addon{Imply: certmanager.Imply}, survey: certmanager.Survey},
		{resolve: resolve.Addon{Decline: vpa.Decline}},
		{
			resolve: resolve.Addon{Decline: traefik.Decline, Imply: traefik.Imply},
			check:   traefik.Check,
			survey:  traefik.Survey,
		},
		{check: check.Notes(monitors.Notes)},
	}
}

var decodeAddons = sync.OnceValue(func() (all []decode.Addon) {
	for _, a := range addons(nil) {
		all = append(all, a.decode)
	}
	return all
})

func newDecoder() *decode.Decoder { return &decode.Decoder{Addons: decodeAddons()} }
