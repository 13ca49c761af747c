package restic

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
)

// emptySHA256 is the hash of a request without a body.
const emptySHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// bucket is a repository on an S3 server. It reads only listings, since they tell a missing bucket from a missing
// object.
type bucket struct {
	client       *http.Client
	credentials  aws.Credentials
	endpoint     url.URL
	region       string
	name, prefix string
}

func (r *Repo) configureS3(own url.URL) (storage, error) {
	client, err := r.configureHTTP(netguard.Rule{}) // only the target and its regions are contacted
	b := bucket{
		client: client,
		credentials: aws.Credentials{
			AccessKeyID:     r.cfg.credential(keyS3ID),
			SecretAccessKey: r.cfg.credential(keyS3Secret),
			SessionToken:    r.cfg.credential(keyS3Token),
		},
		endpoint: url.URL{Scheme: own.Scheme, Host: own.Host},
	}
	b.name, b.prefix, _ = strings.Cut(path.Clean(own.Path)[1:], "/")
	b.setRegion(cmp.Or(r.cfg.credential(keyS3Region), regionOf(own.Host)))
	return func(context.Context) (files, error) { return new(b), nil }, err
}

var (
	// regionalHost matches endpoints such as s3.eu-west-1.amazonaws.com.
	regionalHost = regexp.MustCompile(`^s3[.-]([a-z]{2}-[a-z-]+-[0-9]+)\.`)
	validRegion  = regexp.MustCompile(`^[\w-]+$`)
)

func regionOf(host string) string {
	if match := regionalHost.FindStringSubmatch(host); match != nil {
		return match[1]
	}
	return "us-east-1"
}

// setRegion also chooses Amazon's endpoint for the region, as restic does.
func (b *bucket) setRegion(region string) {
	b.region = region
	if strings.HasSuffix(b.endpoint.Host, ".amazonaws.com") && validRegion.MatchString(region) &&
		(b.endpoint.Host == "s3.amazonaws.com" || regionalHost.MatchString(b.endpoint.Host)) {
		b.endpoint.Host = "s3." + region + ".amazonaws.com"
	}
}

// s3Error is the response to a request that has failed. Its message is left out: some servers repeat the request.
type s3Error struct {
	Code, Region string
	status       int
}

func (e *s3Error) Error() string {
	reason := fmt.Sprintf("the server responds with %d %s", e.status, cmp.Or(e.Code, http.StatusText(e.status)))
	switch {
	case e.Code == "NoSuchBucket":
		return "the bucket does not exist: check its name, or create it"
	case e.status == http.StatusForbidden, e.status == http.StatusUnauthorized:
		return reason + ": check the keys in the Secret, and their permissions"
	case e.status == http.StatusBadRequest, e.status == http.StatusMovedPermanently:
		return reason + ": check the endpoint, and set " + keyS3Region + " in the Secret"
	}
	return reason
}

// Is makes a refusal match errDenied.
func (e *s3Error) Is(target error) bool {
	return target == errDenied && e.status == http.StatusForbidden
}

// do sends a request. It follows a server that names another region.
func (b *bucket) do(ctx context.Context, method, key string, query url.Values) ([]byte, error) {
	body, err := b.doInRegion(ctx, method, key, query)
	if failure, ok := errors.AsType[*s3Error](err); ok && failure.Region != "" && failure.Region != b.region {
		b.setRegion(failure.Region)
		return b.doInRegion(ctx, method, key, query)
	}
	return body, err
}

func (b *bucket) doInRegion(ctx context.Context, method, key string, query url.Values) ([]byte, error) {
	address := b.endpoint
	address.Path, address.RawQuery = "/"+b.name+"/"+key, query.Encode()
	request, err := http.NewRequestWithContext(ctx, method, address.String(), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("X-Amz-Content-Sha256", emptySHA256)
	s3 := signer.NewSigner(func(o *signer.SignerOptions) { o.DisableURIPathEscaping = true })
	if err := s3.SignHTTP(ctx, b.credentials, request, emptySHA256, "s3", b.region, time.Now()); err != nil {
		return nil, err
	}
	response, body, err := send(b.client, request)
	if err != nil || response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNoContent {
		return body, err
	}
	failure := &s3Error{status: response.StatusCode}
	_ = xml.Unmarshal(body, failure) // a proxy may have responded
	failure.Region = cmp.Or(response.Header.Get("X-Amz-Bucket-Region"), failure.Region)
	return nil, failure
}

// listPrefix returns the base names of the repository's objects whose path begins with prefix.
func (b *bucket) listPrefix(ctx context.Context, prefix string) (names []string, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {b.prefix + "/" + prefix}}
	for {
		body, err := b.do(ctx, http.MethodGet, "", query)
		if err != nil {
			return nil, err
		}
		var page struct {
			XMLName               xml.Name `xml:"ListBucketResult"`
			Contents              []struct{ Key string }
			IsTruncated           bool
			NextContinuationToken string
		}
		if xml.Unmarshal(body, &page) != nil || page.IsTruncated && page.NextContinuationToken == "" {
			return nil, errors.New("the response is no list of objects: check that the URL is that of an S3 server")
		}
		for _, object := range page.Contents {
			names = append(names, path.Base(object.Key))
		}
		if !page.IsTruncated {
			return names, nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

func (b *bucket) hasConfig(ctx context.Context) (bool, error) {
	names, err := b.listPrefix(ctx, "config")
	return slices.Contains(names, "config"), err
}

func (b *bucket) list(ctx context.Context, dir string) ([]string, error) {
	return b.listPrefix(ctx, dir+"/")
}

func (b *bucket) remove(ctx context.Context, dir, name string) error {
	_, err := b.do(ctx, http.MethodDelete, path.Join(b.prefix, dir, name), nil)
	return err
}

func (b *bucket) close() { b.client.CloseIdleConnections() }
