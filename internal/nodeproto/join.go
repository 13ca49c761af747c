package nodeproto

import "context"

// These endpoints need no client certificate.
const (
	PathJoin   = "/mainstay/v1/join"   // issues a certificate in exchange for a token
	PathBinary = "/mainstay/v1/binary" // sends the server's binary to a host that is about to join
)

// PathRenew is the endpoint that issues a new certificate to a node.
const PathRenew = "/mainstay/v1/node/renew"

// JoinRequest asks to join the cluster, as a node or as a server.
type JoinRequest struct {
	Token   string `json:"token"`
	Node    string `json:"node,omitempty"`
	Request string `json:"request,omitempty"` // PEM-encoded CSR; only its public key is used
	// Cluster is the cluster that the host already belongs to, or "". Any other cluster rejects the request.
	Cluster string         `json:"cluster,omitempty"`
	Server  *JoiningServer `json:"server,omitempty"` // nil to join as a node
}

// JoiningServer describes a host that joins as a server.
type JoiningServer struct {
	Name    string `json:"name"`
	Address string `json:"address"`         // host:port at which agents and the other servers reach it
	Version string `json:"version"`         // the server's Mainstay version
	Level   int    `json:"level,omitempty"` // the newest storage format level that it can read
	// Recipients are the public keys of its --key-file. Servers below object.SafeguardsLevel send none.
	Recipients []string `json:"recipients,omitempty"`
}

// Membership describes the cluster to a host that has joined it.
type Membership struct {
	Cluster     string   `json:"cluster"`
	Certificate string   `json:"certificate"` // PEM; empty for a server, which issues its own certificate
	CA          string   `json:"authority"`   // PEM of the CA certificate
	Servers     []string `json:"servers"`     // host:port of every server
	// AlternativeID replaces Cluster on a host that has containers with this id; see object.Cluster.AlternativeID.
	AlternativeID string `json:"alternativeID,omitempty"`
	// The remaining fields are sent only to servers. A server needs the CA's key to issue certificates. Repo, Branch
	// and Path locate the manifests that the cluster follows.
	CAKey  string `json:"authorityKey,omitempty"` // PEM
	Repo   string `json:"repo,omitempty"`         // URL without credentials
	Branch string `json:"branch,omitempty"`
	Path   string `json:"path,omitempty"`
}

// RenewRequest asks for a new certificate for the same node.
type RenewRequest struct {
	Request string `json:"request,omitempty"` // as in JoinRequest
	// TrustedCA, if set, is a value of PodsResponse.CAFingerprint. It confirms that the node trusts that CA and has a
	// certificate from it. A request with TrustedCA only informs the server and renews nothing.
	TrustedCA string `json:"keeps,omitempty"`
}

// Join asks the servers in turn to let this host join. The client's transport must verify the server's identity before
// sending anything, because the request contains the token.
func (c *Client) Join(ctx context.Context, r JoinRequest) (Membership, error) {
	return call[Membership](ctx, c, PathJoin, r, requestTimeout)
}

// Renew returns the certificate for a new key.
func (c *Client) Renew(ctx context.Context, r RenewRequest) (Membership, error) {
	return call[Membership](ctx, c, PathRenew, r, requestTimeout)
}
