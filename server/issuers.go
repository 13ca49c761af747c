package server

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/controllers/certificate/issuer"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
)

// issuers returns the settings for Issuers and ClusterIssuers.
func (cfg *Config) issuers() (issuer.Config, error) {
	hosts, err := netguard.ParseHosts(cfg.IssuerHosts)
	if err != nil {
		return issuer.Config{}, fmt.Errorf("--issuer-hosts: %w", err)
	}
	c := issuer.Config{Keys: &clusterkey.Ring{}, Hosts: hosts}
	c.Restricted = cfg.Minimum.IsSet()
	if cfg.NewDNSProviders != nil {
		c.DNS = cfg.NewDNSProviders(cfg.DNS01Nameservers)
	}
	return c, nil
}
