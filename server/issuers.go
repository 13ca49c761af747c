package server

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/gitsync/clusterkey"
	"github.com/mainstay-cluster/mainstay/server/issuer"
	"github.com/mainstay-cluster/mainstay/server/secretstore"
)

// issuers returns the settings for Issuers and ClusterIssuers.
func (cfg *Config) issuers() (issuer.Config, error) {
	hosts, err := secretstore.ParseHosts(cfg.IssuerHosts)
	if err != nil {
		return issuer.Config{}, fmt.Errorf("--issuer-hosts: %w", err)
	}
	c := issuer.Config{Keys: &clusterkey.Ring{}, Hosts: hosts}
	c.Restricted = cfg.Minimum.PodSecurity != "" || cfg.Minimum.Policies != ""
	if cfg.NewDNSProviders != nil {
		c.DNS = cfg.NewDNSProviders(cfg.DNS01Nameservers)
	}
	return c, nil
}
