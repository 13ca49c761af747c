package main

import (
	"github.com/spf13/pflag"

	"github.com/mainstay-cluster/mainstay/server/oidc"
)

// addOIDCFlags adds the flags for OpenID Connect. They have the same names as those of Kubernetes' API server.
func addOIDCFlags(f *pflag.FlagSet, cfg *oidc.Config) {
	defaults := oidc.Defaults()
	f.StringVar(&cfg.Issuer, "oidc-issuer-url", "", "accept ID tokens of the OpenID Connect issuer at this https `URL`")
	f.StringVar(&cfg.ClientID, "oidc-client-id", "", "the client `ID` that ID tokens must be issued for")
	f.StringVar(&cfg.CAFile, "oidc-ca-file", "", "`FILE` with the issuer's CA certificates (default: the system's)")
	f.StringVar(&cfg.UsernameClaim, "oidc-username-claim", defaults.UsernameClaim, "the `CLAIM` with the user name")
	f.StringVar(&cfg.UsernamePrefix, "oidc-username-prefix", defaults.UsernamePrefix, "`PREFIX` for user names")
	f.StringVar(&cfg.GroupsClaim, "oidc-groups-claim", defaults.GroupsClaim, "the `CLAIM` with the groups")
	f.StringVar(&cfg.GroupsPrefix, "oidc-groups-prefix", defaults.GroupsPrefix, "`PREFIX` for groups")
}
