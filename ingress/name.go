package ingress

import "time"

// Name describes a host name under which the cluster is reachable from outside, for users and for DNS tools.
type Name struct {
	Name string `json:"name"` // may begin with "*."; AnyHost stands for all names without an entry of their own
	// Addresses holds the targets for DNS: IP addresses, or another name. It is empty while no node serves the name.
	Addresses []string `json:"addresses"`
	TTL       int64    `json:"ttl"` // TTL of the DNS records, in seconds
	Leads     []Lead   `json:"leads"`
	// Certificate is nil for a name that is not served with TLS.
	Certificate *CertificateState `json:"certificate,omitempty"`
}

// Lead says where some of the requests for a name go.
type Lead struct {
	Path     string   `json:"path,omitempty"`     // "" for every path
	Services []string `json:"services,omitempty"` // namespace/name:port; empty for a redirect
	From     Origin   `json:"from"`
}

// CertificateState says whether clients accept the certificate of a name.
type CertificateState struct {
	Secret  string     `json:"secret,omitempty"` // namespace/name
	Until   *time.Time `json:"until,omitempty"`  // when it expires
	Problem string     `json:"problem,omitempty"`
}
