package dnsprovider

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	awsroute53 "github.com/aws/aws-sdk-go-v2/service/route53"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/go-acme/lego/v4/challenge"
	"github.com/go-acme/lego/v4/challenge/dns01"
	"github.com/go-acme/lego/v4/providers/dns/cloudflare"
	"github.com/go-acme/lego/v4/providers/dns/digitalocean"
	"github.com/go-acme/lego/v4/providers/dns/rfc2136"
	"github.com/go-acme/lego/v4/providers/dns/route53"
	"github.com/nrdcg/goacmedns"

	"github.com/mainstay-cluster/mainstay/server/issuer"
)

// The shortest lifetimes of a record that the providers allow, in seconds.
const (
	cloudflareTTL   = 120
	digitalOceanTTL = 30
	shortTTL        = 1
)

const updateTimeout = 5 * time.Second // of one message to a name server

func providerFor(ctx context.Context, r issuer.Record) (challenge.Provider, error) {
	switch s := r.Solver; {
	case s.Cloudflare != nil:
		return cloudflare.NewDNSProviderConfig(&cloudflare.Config{
			AuthEmail:  s.Cloudflare.Email,
			AuthKey:    r.Value(s.Cloudflare.APIKeySecretRef),
			AuthToken:  r.Value(s.Cloudflare.APITokenSecretRef),
			TTL:        cloudflareTTL,
			HTTPClient: r.Client,
		})
	case s.DigitalOcean != nil:
		return digitalocean.NewDNSProviderConfig(&digitalocean.Config{
			AuthToken:  r.Value(s.DigitalOcean.TokenSecretRef),
			TTL:        digitalOceanTTL,
			HTTPClient: new(*r.Client), // the provider adds its token to the client
		})
	case s.RFC2136 != nil:
		return newRFC2136(ctx, r)
	case s.Route53 != nil:
		return newRoute53(r)
	}
	return acmeDNS{r}, nil
}

func newRFC2136(ctx context.Context, r issuer.Record) (challenge.Provider, error) {
	spec := r.Solver.RFC2136
	address := dns01.ParseNameservers([]string{spec.Nameserver})[0]
	allowed, err := r.Network.Resolve(ctx, strings.NewReplacer("[[", "[", "]]", "]").Replace(address))
	if err != nil {
		return nil, err
	}
	return rfc2136.NewDNSProviderConfig(&rfc2136.Config{
		Nameserver:    allowed[0].String(),
		TSIGKey:       spec.TSIGKeyName,
		TSIGSecret:    r.Value(spec.TSIGSecretSecretRef),
		TSIGAlgorithm: strings.Replace(strings.ToLower(spec.TSIGAlgorithm), "hmac", "hmac-", 1),
		DNSTimeout:    updateTimeout,
		TTL:           shortTTL,
	})
}

// newRoute53 builds its own client, because lego's would read the environment and ask the metadata service.
func newRoute53(r issuer.Record) (challenge.Provider, error) {
	spec := r.Solver.Route53
	id := cmp.Or(spec.AccessKeyID, r.Value(spec.AccessKeyIDSecretRef))
	config := aws.Config{
		Region:      cmp.Or(spec.Region, "us-east-1"),
		Credentials: credentials.NewStaticCredentialsProvider(id, r.Value(spec.SecretAccessKeySecretRef), ""),
		HTTPClient:  r.Client,
	}
	if spec.Role != "" {
		role := stscreds.NewAssumeRoleProvider(sts.NewFromConfig(config), spec.Role)
		config.Credentials = aws.NewCredentialsCache(role)
	}
	return route53.NewDNSProviderConfig(&route53.Config{
		Client:       awsroute53.NewFromConfig(config),
		HostedZoneID: spec.HostedZoneID,
		TTL:          shortTTL,
	})
}

// acmeDNS uses the client of lego's provider. The provider itself would register accounts, and keep them in a file.
type acmeDNS struct{ issuer.Record }

func (a acmeDNS) Present(domain, _, keyAuthorization string) error {
	spec := a.Solver.ACMEDNS
	var accounts map[string]goacmedns.Account
	if json.Unmarshal([]byte(a.Value(spec.AccountSecretRef)), &accounts) != nil {
		return errors.New("the value of accountSecretRef is not a JSON object with an account for each domain")
	}
	account, ok := accounts[domain]
	if !ok {
		return fmt.Errorf("the value of accountSecretRef has no account for %s", domain)
	}
	client, err := goacmedns.NewClient(spec.Host, goacmedns.WithHTTPClient(a.Client))
	if err != nil {
		return err
	}
	// The HTTP client has the context.
	err = client.UpdateTXTRecord(context.Background(), account, dns01.GetChallengeInfo(domain, keyAuthorization).Value)
	if err != nil && account.Password != "" {
		return errors.New(strings.ReplaceAll(err.Error(), account.Password, "(hidden)"))
	}
	return err
}

// CleanUp does nothing, because acme-dns keeps only the last two values.
func (acmeDNS) CleanUp(_, _, _ string) error { return nil }
