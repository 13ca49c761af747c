package cli

import (
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// AddMinimumFlags adds the flags for the servers' minimum policy, which `up`, `server` and `lint` share.
func AddMinimumFlags(f *pflag.FlagSet, flags *load.MinimumFlags) {
	f.StringVar(&flags.PodSecurity, "pod-security", "",
		"Pod Security `LEVEL` that every namespace must meet, whatever its labels: baseline or restricted")
	f.StringSliceVar(&flags.Exempt, "pod-security-exempt", nil,
		"`NAMESPACE`s that are exempt from --pod-security, separated by commas")
	f.StringVar(&flags.Policies, "policies", "",
		"`DIRECTORY` with ValidatingAdmissionPolicies that every commit must pass; read at startup")
	f.StringSliceVar(&flags.AllowedHosts, "allowed-hosts", nil,
		"`HOSTS` and backup directories that remote inputs and mainstay.yaml may use under a minimum policy")
	f.StringSliceVar(&flags.SecretStoreHosts, "secret-store-hosts", nil,
		"`HOSTS` from which ExternalSecrets may fetch: names, *.DOMAIN, addresses or CIDRs, each with an optional port")
}
