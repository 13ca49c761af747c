package config

import "k8s.io/apimachinery/pkg/util/intstr"

// Middleware describes one middleware. Exactly one field is set.
type Middleware struct {
	Chain            *Chain          `json:"chain,omitempty"`
	ForwardAuth      *ForwardAuth    `json:"forwardAuth,omitempty"`
	BasicAuth        *BasicAuth      `json:"basicAuth,omitempty"`
	IPAllowList      *IPAllowList    `json:"ipAllowList,omitempty"`
	IPWhiteList      *IPAllowList    `json:"ipWhiteList,omitempty"` // the name in Traefik 2
	RateLimit        *RateLimit      `json:"rateLimit,omitempty"`
	InFlightReq      *InFlightReq    `json:"inFlightReq,omitempty"`
	RedirectScheme   *RedirectScheme `json:"redirectScheme,omitempty"`
	RedirectRegex    *RedirectRegex  `json:"redirectRegex,omitempty"`
	AddPrefix        *AddPrefix      `json:"addPrefix,omitempty"`
	StripPrefix      *StripPrefix    `json:"stripPrefix,omitempty"`
	StripPrefixRegex *StripRegex     `json:"stripPrefixRegex,omitempty"`
	ReplacePath      *ReplacePath    `json:"replacePath,omitempty"`
	ReplacePathRegex *ReplaceRegex   `json:"replacePathRegex,omitempty"`
	Headers          *Headers        `json:"headers,omitempty"`
	Compress         *Compress       `json:"compress,omitempty"`
	Buffering        *Buffering      `json:"buffering,omitempty"`
	Retry            *Retry          `json:"retry,omitempty"`
}

// Ref names a middleware or TLS options. Name may end in @ and a provider.
type Ref struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace,omitempty"`
}

// Chain applies other middlewares in order.
type Chain struct {
	Middlewares []Ref `json:"middlewares,omitempty"`
}

// ForwardAuth asks another service whether to allow a request.
type ForwardAuth struct {
	Address                  string     `json:"address"`
	TrustForwardHeader       bool       `json:"trustForwardHeader,omitempty"`
	AuthRequestHeaders       []string   `json:"authRequestHeaders,omitempty"`
	AuthResponseHeaders      []string   `json:"authResponseHeaders,omitempty"`
	AuthResponseHeadersRegex string     `json:"authResponseHeadersRegex,omitempty"`
	AddAuthCookiesToResponse []string   `json:"addAuthCookiesToResponse,omitempty"`
	PreserveLocationHeader   bool       `json:"preserveLocationHeader,omitempty"`
	PreserveRequestMethod    bool       `json:"preserveRequestMethod,omitempty"`
	AuthSigninURL            string     `json:"authSigninURL,omitempty"`
	TLS                      *ClientTLS `json:"tls,omitempty"`
}

// ClientTLS configures the connection to an authentication service.
type ClientTLS struct {
	InsecureSkipVerify bool `json:"insecureSkipVerify,omitempty"`
}

// BasicAuth asks for a user name and password.
type BasicAuth struct {
	Secret       string `json:"secret"`
	Realm        string `json:"realm,omitempty"`
	RemoveHeader bool   `json:"removeHeader,omitempty"`
	HeaderField  string `json:"headerField,omitempty"`
}

// IPAllowList allows only certain client addresses.
type IPAllowList struct {
	SourceRange      []string    `json:"sourceRange,omitempty"`
	IPStrategy       *IPStrategy `json:"ipStrategy,omitempty"`
	RejectStatusCode int         `json:"rejectStatusCode,omitempty"`
}

// IPStrategy picks the client's address from X-Forwarded-For.
type IPStrategy struct {
	Depth       int      `json:"depth,omitempty"`
	ExcludedIPs []string `json:"excludedIPs,omitempty"`
}

// RateLimit allows Average requests per Period.
type RateLimit struct {
	Average         int64               `json:"average,omitempty"`
	Period          *intstr.IntOrString `json:"period,omitempty"` // seconds, or a duration such as 1m
	Burst           int64               `json:"burst,omitempty"`
	SourceCriterion *SourceCriterion    `json:"sourceCriterion,omitempty"`
}

// InFlightReq limits concurrent requests.
type InFlightReq struct {
	Amount          int64            `json:"amount,omitempty"`
	SourceCriterion *SourceCriterion `json:"sourceCriterion,omitempty"`
}

// SourceCriterion says which requests count together.
type SourceCriterion struct {
	IPStrategy        *IPStrategy `json:"ipStrategy,omitempty"`
	RequestHeaderName string      `json:"requestHeaderName,omitempty"`
	RequestHost       bool        `json:"requestHost,omitempty"`
}

// RedirectScheme redirects requests that use another scheme.
type RedirectScheme struct {
	Scheme    string              `json:"scheme"`
	Port      *intstr.IntOrString `json:"port,omitempty"`
	Permanent bool                `json:"permanent,omitempty"`
}

// RedirectRegex redirects requests whose URL matches.
type RedirectRegex struct {
	Regex       string `json:"regex"`
	Replacement string `json:"replacement"`
	Permanent   bool   `json:"permanent,omitempty"`
}

// AddPrefix adds a prefix to the path.
type AddPrefix struct {
	Prefix string `json:"prefix"`
}

// StripPrefix removes the first prefix that the path has.
type StripPrefix struct {
	Prefixes []string `json:"prefixes,omitempty"`
}

// StripRegex is like StripPrefix, with regular expressions.
type StripRegex struct {
	Regex []string `json:"regex,omitempty"`
}

// ReplacePath replaces the whole path.
type ReplacePath struct {
	Path string `json:"path"`
}

// ReplaceRegex replaces each match in the path.
type ReplaceRegex struct {
	Regex       string `json:"regex"`
	Replacement string `json:"replacement"`
}

// Headers changes the headers of requests and responses. A custom header with an empty value is removed.
type Headers struct {
	CustomRequestHeaders  map[string]string `json:"customRequestHeaders,omitempty"`
	CustomResponseHeaders map[string]string `json:"customResponseHeaders,omitempty"`

	AccessControlAllowCredentials bool     `json:"accessControlAllowCredentials,omitempty"`
	AccessControlAllowHeaders     []string `json:"accessControlAllowHeaders,omitempty"`
	AccessControlAllowMethods     []string `json:"accessControlAllowMethods,omitempty"`
	AccessControlAllowOriginList  []string `json:"accessControlAllowOriginList,omitempty"`
	AccessControlExposeHeaders    []string `json:"accessControlExposeHeaders,omitempty"`
	AccessControlMaxAge           int32    `json:"accessControlMaxAge,omitempty"`

	SSLRedirect          bool  `json:"sslRedirect,omitempty"`
	SSLTemporaryRedirect bool  `json:"sslTemporaryRedirect,omitempty"`
	STSSeconds           int64 `json:"stsSeconds,omitempty"`
	STSIncludeSubdomains bool  `json:"stsIncludeSubdomains,omitempty"`
	STSPreload           bool  `json:"stsPreload,omitempty"`
	ForceSTSHeader       bool  `json:"forceSTSHeader,omitempty"`

	FrameDeny                       bool   `json:"frameDeny,omitempty"`
	CustomFrameOptionsValue         string `json:"customFrameOptionsValue,omitempty"`
	ContentTypeNosniff              bool   `json:"contentTypeNosniff,omitempty"`
	BrowserXSSFilter                bool   `json:"browserXssFilter,omitempty"`
	CustomBrowserXSSValue           string `json:"customBrowserXSSValue,omitempty"`
	ContentSecurityPolicy           string `json:"contentSecurityPolicy,omitempty"`
	ContentSecurityPolicyReportOnly string `json:"contentSecurityPolicyReportOnly,omitempty"`
	ReferrerPolicy                  string `json:"referrerPolicy,omitempty"`
	PermissionsPolicy               string `json:"permissionsPolicy,omitempty"`
	FeaturePolicy                   string `json:"featurePolicy,omitempty"`
}

// Compress compresses responses.
type Compress struct {
	ExcludedContentTypes []string `json:"excludedContentTypes,omitempty"`
	IncludedContentTypes []string `json:"includedContentTypes,omitempty"`
	MinResponseBodyBytes int64    `json:"minResponseBodyBytes,omitempty"`
}

// Buffering limits the size of requests.
type Buffering struct {
	MaxRequestBodyBytes int64 `json:"maxRequestBodyBytes,omitempty"`
}

// Retry sends a request again if a backend does not respond.
type Retry struct {
	Attempts int `json:"attempts,omitempty"`
}
