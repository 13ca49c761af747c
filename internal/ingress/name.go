package ingress

import "time"

// Name describes a host name under which the cluster is reachable from outside, for users and for DNS tools.
type Name struct {
	Name string `json:"name"` // may begin with "*."; AnyHost stands for all names without an entry of their own
	// Addresses holds the values for DNS records: IP addresses, or another host name. It is empty while no node serves
	// Name.
	Addresses []string `json:"addresses"`
	TTL       int64    `json:"ttl"` // TTL of the DNS records, in seconds
	Targets   []Target `json:"leads"`
	// Certificate is nil for a name that is not served with TLS.
	Certificate *CertificateState `json:"certificate,omitempty"`
}

// Target lists the Services that receive the requests for one path of a Name.
type Target struct {
	Path     string   `json:"path,omitempty"`     // "" for every path
	Services []string `json:"services,omitempty"` // namespace/name:port; empty for a redirect
	From     RouteRef `json:"from"`
}

// CertificateState says whether clients accept the certificate of a name.
type CertificateState struct {
	Secret   string     `json:"secret,omitempty"` // namespace/name
	NotAfter *time.Time `json:"until,omitempty"`  // when the certificate expires
	Problem  string     `json:"problem,omitempty"`
}
