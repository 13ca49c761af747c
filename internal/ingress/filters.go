package ingress

import (
	"net/netip"
	"time"
)

// Filters modify a request on its way to a backend, and the response on its way back.
type Filters struct {
	Request  Headers   `json:"request,omitzero"`
	Response Headers   `json:"response,omitzero"`
	Redirect *Redirect `json:"redirect,omitempty"` // if set, the router responds instead of a backend
	Rewrite  *Rewrite  `json:"rewrite,omitempty"`
	Mirrors  []Mirror  `json:"mirrors,omitempty"`
	CORS     *CORS     `json:"cors,omitempty"` // nil leaves CORS to the backends
	// NginxCORS is like CORS, but follows ingress-nginx: "*" is sent literally, so browsers do not allow credentials,
	// and a wildcard in an origin matches one label. Origins are in lower case.
	NginxCORS *CORS `json:"nginxCORS,omitempty"`
}

// Headers changes headers: first Remove, then Set, then Add.
type Headers struct {
	Remove []string `json:"remove,omitempty"`
	Set    []Header `json:"set,omitempty"` // replaces all headers of the same name
	Add    []Header `json:"add,omitempty"`
}

// Header is a header with one value.
type Header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Redirect responds with an HTTP redirect. Empty fields keep their value from the request.
type Redirect struct {
	Status int    `json:"status"`
	Scheme string `json:"scheme,omitempty"`
	Host   string `json:"host,omitempty"`
	// Port is omitted from the URL if it is the scheme's default. 0 means the request's port if the scheme is
	// unchanged, and the default port otherwise.
	Port int32       `json:"port,omitempty"`
	Path *PathChange `json:"path,omitempty"` // the query is always preserved
}

// Rewrite changes the host and path that a backend sees.
type Rewrite struct {
	Host string      `json:"host,omitempty"`
	Path *PathChange `json:"path,omitempty"`
}

// PathChange replaces all or part of a request's path.
type PathChange struct {
	Type  ChangeType `json:"type"`
	Value string     `json:"value"` // as in a URL: escapes are sent unchanged
}

// ChangeType says which part of the path a PathChange replaces.
type ChangeType string

// Types of a PathChange.
const (
	ReplaceAll    ChangeType = "All"    // the whole path
	ReplacePrefix ChangeType = "Prefix" // the part that the rule's Path matches; requires a Prefix Path
	// ReplaceGroups is like ReplaceAll, but ${1}, ${2} … in Value expand to the capture groups of the rule's Regex
	// Path.
	ReplaceGroups ChangeType = "Groups"
)

// Mirror sends copies of requests to an additional backend and discards its responses.
type Mirror struct {
	Backend Backend `json:"backend"`
	// Numerator/Denominator is the fraction of requests to copy. If both are 0, every request is copied.
	Numerator   int32 `json:"share,omitempty"`
	Denominator int32 `json:"of,omitempty"`
}

// CORS configures which cross-origin requests browsers allow. A list that contains only "*" allows everything.
type CORS struct {
	Origins     []string `json:"origins,omitempty"` // such as https://*.example.com; * matches any number of labels
	Methods     []string `json:"methods,omitempty"`
	Headers     []string `json:"headers,omitempty"` // allowed request headers
	Expose      []string `json:"expose,omitempty"`  // response headers that scripts may read
	Credentials bool     `json:"credentials,omitempty"`
	MaxAge      int32    `json:"maxAge,omitempty"` // seconds for which browsers may cache a preflight response
}

// Limits rejects requests before any backend sees them.
type Limits struct {
	Sources   []netip.Prefix `json:"sources,omitempty"`   // allowed clients; others get 403; empty allows all
	BasicAuth *BasicAuth     `json:"basicAuth,omitempty"` // requests without valid credentials get 401
	Body      int64          `json:"body,omitempty"`      // maximum body bytes; larger ones get 413; 0 for no limit
	Rate      *Rate          `json:"rate,omitempty"`
}

// Rate holds the rate limits per client address. Each router counts separately, across all rules of one Origin.
// Requests over a limit get 503. 0 means no limit.
type Rate struct {
	Connections int64 `json:"connections,omitempty"` // concurrent requests
	PerSecond   int64 `json:"perSecond,omitempty"`
	PerMinute   int64 `json:"perMinute,omitempty"`
	// Burst is a multiplier: a client may send a burst of Burst × PerSecond (or PerMinute) requests above the rate.
	Burst int64 `json:"burst,omitempty"`
	// BytesPerSecond throttles each response after its first BytesAfter bytes.
	BytesPerSecond int64          `json:"bytesPerSecond,omitempty"`
	BytesAfter     int64          `json:"bytesAfter,omitempty"`
	Exempt         []netip.Prefix `json:"exempt,omitempty"` // clients without limits
}

// BasicAuth asks clients for a user name and password.
type BasicAuth struct {
	Realm string `json:"realm,omitempty"`
	// Users names a Secret with an htpasswd file under the key "auth". If Map is set, the Secret instead maps each user
	// name to a password hash. If the Secret is missing, every request is denied.
	Users Secret `json:"users"`
	Map   bool   `json:"map,omitempty"`
	// AnyKey reads the Secret as Traefik does: an htpasswd file under its only key, or a username and a password.
	AnyKey bool `json:"anyKey,omitempty"`
}

// Timeouts limit how long a request may take, in nanoseconds. 0 selects the router's default, and a negative value
// disables the timeout.
type Timeouts struct {
	Request time.Duration `json:"request,omitempty"` // from the request to the end of the response, including retries
	Backend time.Duration `json:"backend,omitempty"` // one attempt at a backend
	Connect time.Duration `json:"connect,omitempty"` // until a backend has accepted the connection
	Read    time.Duration `json:"read,omitempty"`    // between two reads from a backend
	Send    time.Duration `json:"send,omitempty"`    // between two writes to a backend
}
