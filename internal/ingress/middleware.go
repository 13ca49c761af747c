package ingress

import (
	"encoding/json"
	"net/netip"
	"time"
)

// Middleware is one step on a request's way to a backend. At most one field other than Name is set. If none is, the
// middleware is missing or unknown, and every request gets 500.
type Middleware struct {
	Name        string       `json:"name"` // namespace/name, or a reference that is not resolved yet
	AllowList   *AllowList   `json:"allowList,omitempty"`
	Login       *Login       `json:"login,omitempty"`
	ForwardAuth *ForwardAuth `json:"forwardAuth,omitempty"`
	Quota       *Quota       `json:"quota,omitempty"`
	Redirect    *URLRedirect `json:"redirect,omitempty"`
	Path        *PathEdit    `json:"path,omitempty"`
	Headers     *HeaderEdit  `json:"headers,omitempty"`
	Compress    *Compress    `json:"compress,omitempty"`
	MaxBody     int64        `json:"maxBody,omitempty"` // larger requests get 413
}

// IsUnresolved reports whether a middleware has nothing but a name.
func (m *Middleware) IsUnresolved() bool { return *m == Middleware{Name: m.Name} }

// RestrictsAccess reports whether a middleware lets only certain clients through.
func (m *Middleware) RestrictsAccess() bool {
	return m.AllowList != nil || m.Login != nil || m.ForwardAuth != nil || m.IsUnresolved()
}

// AllowList rejects the clients that are not in Sources.
type AllowList struct {
	Sources []netip.Prefix `json:"sources"`
	Client  ClientHop      `json:"client,omitzero"`
	Status  int            `json:"status"`
}

// ClientHop picks the client's address from the X-Forwarded-For header of a trusted proxy. Without such a header, the
// client has no address. The zero value picks the address that the router itself has determined.
type ClientHop struct {
	Depth int            `json:"depth,omitempty"` // 1 is the last entry
	Skip  []netip.Prefix `json:"skip,omitempty"`  // if Depth is 0, the last entry that is not in Skip is picked
}

// Login is basic authentication as a middleware.
type Login struct {
	BasicAuth
	RemoveHeader bool   `json:"removeHeader,omitempty"` // backends do not get the Authorization header
	UserHeader   string `json:"userHeader,omitempty"`   // tells backends the user's name
}

// ForwardAuth asks an authentication service about each request. A 2xx response allows the request.
type ForwardAuth struct {
	URL string `json:"url"`
	// Backend is the Service that URL names. If it is nil, the router resolves the host in the node's DNS.
	Backend  *Backend `json:"backend,omitempty"`
	Insecure bool     `json:"insecure,omitempty"` // skips the check of the certificate; a Backend's is never checked
	Method   string   `json:"method,omitempty"`   // "" means the method of the request

	// Nginx selects the behaviour of ingress-nginx over Traefik's. The service gets X-Original-URL and its kin. The
	// client gets only its status and cookies. URL, SignIn and Set may contain Variables.
	Nginx bool `json:"nginx,omitempty"`

	RequestHeaders []string `json:"requestHeaders,omitempty"` // the client's headers that the service gets; empty: all
	TrustForwarded bool     `json:"trustForwarded,omitempty"` // it also gets a trusted proxy's X-Forwarded-… headers
	Set            []Header `json:"set,omitempty"`            // more headers for the service

	// ResponseHeaders, and those that match ResponseHeadersRegex, go from the service's response to the backend.
	// Clients cannot set them.
	ResponseHeaders      []string `json:"responseHeaders,omitempty"`
	ResponseHeadersRegex string   `json:"responseHeadersRegex,omitempty"`
	Cookies              []string `json:"cookies,omitempty"`       // go from a 2xx response to the client
	AlwaysCookies        bool     `json:"alwaysCookies,omitempty"` // Nginx: also send cookies along with an error

	SignIn       string `json:"signIn,omitempty"`       // where to redirect the client after a 401
	KeepLocation bool   `json:"keepLocation,omitempty"` // a relative Location is not resolved against URL
}

// Quota limits the requests of each source. Each router counts separately. Requests over a limit get 429.
type Quota struct {
	Interval   time.Duration `json:"interval,omitempty"` // the average time between two requests
	Burst      int64         `json:"burst,omitempty"`    // how many requests may come at once
	Concurrent int64         `json:"concurrent,omitempty"`
	// The source is the value of ByHeader, the host name, or else the client's address.
	ByHeader string    `json:"byHeader,omitempty"`
	ByHost   bool      `json:"byHost,omitempty"`
	Client   ClientHop `json:"client,omitzero"`
}

// URLRedirect redirects the requests that do not use Scheme, or those whose URL Regex changes.
type URLRedirect struct {
	Scheme      string `json:"scheme,omitempty"`
	Port        int32  `json:"port,omitempty"` // 0 means the default of Scheme
	Regex       string `json:"regex,omitempty"`
	Replacement string `json:"replacement,omitempty"`
	Permanent   bool   `json:"permanent,omitempty"`
}

// PathEdit changes a path, in the form that it has in a URL. It uses the first of Patterns that matches.
type PathEdit struct {
	Patterns []string `json:"patterns"`
	// Strip removes a match at the start of the path, and sends it as X-Forwarded-Prefix. Otherwise Replacement
	// replaces each match, and may refer to its groups.
	Strip       bool   `json:"strip,omitempty"`
	Replacement string `json:"replacement,omitempty"`
	Original    string `json:"original,omitempty"` // the header in which the backend gets the former path
}

// HeaderEdit changes the headers of a request and of its response. An empty value removes the header.
type HeaderEdit struct {
	Request  []Header `json:"request,omitempty"`
	Response []Header `json:"response,omitempty"`
	HSTS     string   `json:"hsts,omitempty"` // Strict-Transport-Security, for clients that use HTTPS
	CORS     *CORS    `json:"cors,omitempty"`
}

// Compress compresses the responses of backends with gzip.
type Compress struct {
	MinBytes int64    `json:"minBytes"`
	Include  []string `json:"include,omitempty"` // media types; empty means all
	Exclude  []string `json:"exclude,omitempty"`
}

// AuthBackends returns the Services that authenticate the rule's requests.
func (r *Rule) AuthBackends() (backends []Backend) {
	for i := range r.Middlewares {
		if auth := r.Middlewares[i].ForwardAuth; auth != nil && auth.Backend != nil {
			backends = append(backends, *auth.Backend)
		}
	}
	return backends
}

// wireRule is a Rule as JSON. Agents and routers ignore the fields that they do not know, so older ones would serve a
// rule without its middlewares and its condition. Such a rule has its backends under another name. To older versions it
// has none, and they respond with 503.
type wireRule struct {
	plainRule
	GuardedBackends []Backend `json:"guardedBackends,omitempty"`
}

// plainRule is Rule without its methods.
type plainRule Rule

// FeatureMiddlewares is in a Node's status.declaredFeatures if its router supports middlewares and conditions.
const FeatureMiddlewares = "Middlewares"

// NeedsMiddlewares reports whether only a node with FeatureMiddlewares can serve the rule.
func (r *Rule) NeedsMiddlewares() bool { return len(r.Middlewares) > 0 || r.Match.Condition != nil }

// MarshalJSON implements json.Marshaler.
func (r Rule) MarshalJSON() ([]byte, error) {
	wire := wireRule{plainRule: plainRule(r)}
	if r.NeedsMiddlewares() {
		wire.GuardedBackends, wire.Backends = r.Backends, nil
	}
	return json.Marshal(wire)
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *Rule) UnmarshalJSON(data []byte) error {
	var wire wireRule
	err := json.Unmarshal(data, &wire)
	*r = Rule(wire.plainRule)
	r.Backends = append(r.Backends, wire.GuardedBackends...)
	return err
}
