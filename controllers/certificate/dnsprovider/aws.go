package dnsprovider

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	awsAttempts    = 3       // as in AWS's SDKs
	maxAWSResponse = 8 << 20 // far more than a page of records
	awsMainRegion  = "us-east-1"
)

// awsPartition is a group of regions with its own endpoints.
type awsPartition struct {
	regionPrefix  string
	domain        string
	route53Host   string
	route53Region string // the region that signatures must name
}

// awsPartitions ends with the partition of all other regions.
var awsPartitions = []awsPartition{
	{"cn-", "amazonaws.com.cn", "route53.amazonaws.com.cn", "cn-northwest-1"},
	{"eusc-", "amazonaws.eu", "route53.amazonaws.eu", "eusc-de-east-1"},
	{"eu-isoe-", "cloud.adc-e.uk", "route53.cloud.adc-e.uk", "eu-isoe-west-1"},
	{"us-gov-", "amazonaws.com", "route53.us-gov.amazonaws.com", "us-gov-west-1"},
	{"us-iso-", "c2s.ic.gov", "route53.c2s.ic.gov", "us-iso-east-1"},
	{"us-isob-", "sc2s.sgov.gov", "route53.sc2s.sgov.gov", "us-isob-east-1"},
	{"us-isof-", "csp.hci.ic.gov", "route53.csp.hci.ic.gov", "us-isof-south-1"},
	{"", "amazonaws.com", "route53.amazonaws.com", awsMainRegion},
}

func partitionOf(region string) awsPartition {
	hasRegion := func(p awsPartition) bool { return strings.HasPrefix(region, p.regionPrefix) }
	return awsPartitions[slices.IndexFunc(awsPartitions, hasRegion)]
}

// awsClient calls a service of AWS that responds with XML. The SDK's own clients would add 6 MB to the binary.
type awsClient struct {
	client      *http.Client
	credentials aws.Credentials
	host        string
	service     string
	region      string
	contentType string
}

// awsError is the body of a failed request.
type awsError struct {
	status  int
	Code    string `xml:"Error>Code"`
	Message string `xml:"Error>Message"`
	// Messages replaces both if Route 53 rejects a change.
	Messages []string `xml:"Messages>Message"`
}

func (e *awsError) Error() string {
	return fmt.Sprintf("status %d %s: %s%s", e.status, e.Code, e.Message, strings.Join(e.Messages, "; "))
}

func (e *awsError) isTemporary() bool {
	throttled := []string{"Throttling", "ThrottlingException", "PriorRequestNotComplete"}
	return e.status >= http.StatusInternalServerError || slices.Contains(throttled, e.Code)
}

// call sends a request, and decodes the response into result. It retries temporary errors.
func (c awsClient) call(ctx context.Context, method, path string, body []byte, result any) error {
	for attempt := 1; ; attempt++ {
		err := c.callOnce(ctx, method, path, body, result)
		refusal, isRefusal := errors.AsType[*awsError](err)
		isPermanent := isRefusal && !refusal.isTemporary()
		isFinal := err == nil || isPermanent || errors.Is(err, context.Canceled)
		if isFinal || attempt == awsAttempts || !backoff.Sleep(ctx, time.Duration(attempt)*time.Second) {
			return err
		}
	}
}

func (c awsClient) callOnce(ctx context.Context, method, path string, body []byte, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+c.host+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", c.contentType)
	sum := sha256.Sum256(body)
	digest := hex.EncodeToString(sum[:])
	err = signer.NewSigner().SignHTTP(ctx, c.credentials, request, digest, c.service, c.region, time.Now())
	if err != nil {
		return err
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	decoder := xml.NewDecoder(io.LimitReader(response.Body, maxAWSResponse))
	if response.StatusCode != http.StatusOK {
		refusal := &awsError{status: response.StatusCode}
		_ = decoder.Decode(refusal) // a proxy's response has only the status
		return refusal
	}
	return decoder.Decode(result)
}

// assumeRole exchanges an access key for the temporary credentials of a role. They are valid for an hour.
func assumeRole(
	ctx context.Context, client *http.Client, key aws.Credentials, region, role string,
) (aws.Credentials, error) {
	sts := awsClient{
		client:      client,
		credentials: key,
		host:        "sts." + region + "." + partitionOf(region).domain,
		service:     "sts",
		region:      region,
		contentType: "application/x-www-form-urlencoded",
	}
	if region == "aws-global" {
		sts.host, sts.region = "sts.amazonaws.com", awsMainRegion
	}
	form := url.Values{
		"Action":          {"AssumeRole"},
		"Version":         {"2011-06-15"},
		"RoleArn":         {role},
		"RoleSessionName": {"mainstay"},
	}
	var result struct {
		ID     string `xml:"AssumeRoleResult>Credentials>AccessKeyId"`
		Secret string `xml:"AssumeRoleResult>Credentials>SecretAccessKey"`
		Token  string `xml:"AssumeRoleResult>Credentials>SessionToken"`
	}
	if err := sts.call(ctx, http.MethodPost, "/", []byte(form.Encode()), &result); err != nil {
		return aws.Credentials{}, fmt.Errorf("assume the role %s: %w", role, err)
	}
	return aws.Credentials{AccessKeyID: result.ID, SecretAccessKey: result.Secret, SessionToken: result.Token}, nil
}
