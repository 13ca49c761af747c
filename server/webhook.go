package server

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var errWebhookURL = errors.New("--forge-webhook-url must be https://HOST, such as https://hooks.example.com")

// checkWebhookURL checks ForgeHookURL, and rewrites it as https://HOST/hooks/forge.
func (c *Config) checkWebhookURL() error {
	if c.ForgeHookURL == "" {
		return nil
	}
	if c.ForgeHookSecret == "" {
		return errors.New("--forge-webhook-url needs --forge-webhook-secret, a file with a long random text")
	}
	u, err := url.Parse(c.ForgeHookURL)
	if err != nil {
		return errWebhookURL
	}
	host := strings.ToLower(hosts.RoutedName(c.ForgeHookURL))
	isPlain := u.Scheme == "https" && u.User == nil && u.RawQuery+u.Fragment == ""
	hasOtherPath := !slices.Contains([]string{"", "/", hosts.WebhookPath}, u.Path)
	if !isPlain || hasOtherPath || len(validation.IsDNS1123Subdomain(host)) > 0 {
		return errWebhookURL
	}
	c.ForgeHookURL = "https://" + host + hosts.WebhookPath
	return nil
}

// addWebhooks adds the webhook to the cluster's repository, and to each that it follows.
func (s *server) addWebhooks(ctx context.Context) (results []admin.WebhookResult, _ error) {
	if s.cfg.ForgeHookURL == "" || s.cfg.ForgeToken == "" {
		return nil, errors.New("start the servers with --forge-token, --forge-webhook-secret and --forge-webhook-url")
	}
	if err := s.ready(); err != nil {
		return nil, err
	}
	cluster := tables.Cluster(s.store.View())
	for _, submodule := range cluster.Status.Submodules() {
		address := forge.AddressOf(cluster, submodule)
		result := admin.WebhookResult{Repository: address.String(), URL: s.cfg.ForgeHookURL}
		if slices.ContainsFunc(results, func(r admin.WebhookResult) bool { return r.Repository == result.Repository }) {
			continue // it is followed on several branches
		}
		if err := s.runner.Forge.AddWebhook(ctx, address, s.cfg.ForgeHookURL, s.cfg.ForgeHookSecret); err != nil {
			result.Error = strings.TrimPrefix(err.Error(), result.Repository+": ")
		}
		results = append(results, result)
	}
	return results, nil
}
