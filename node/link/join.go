package link

import "context"

// PathJoin is the only endpoint that needs no client certificate: it issues one in exchange for a token.
const PathJoin = "/mainstay/v1/join"

// PathRenew is the endpoint that issues a new certificate to a node.
const PathRenew = "/mainstay/v1/node/renew"

// JoinRequest asks to join the cluster, as a node or as a server.
type JoinRequest struct {
	Token   string `json:"token"`
	Node    string `json:"node,omitempty"`
	Request string `json:"request,omitempty"` // PEM of a certificate request, of which only the key is used
	// Cluster is the cluster that the machine already belongs to, or "". Any other cluster refuses it.
	Cluster string         `json:"cluster,omitempty"`
	Server  *JoiningServer `json:"server,omitempty"` // nil: it joins as a node
}

// JoiningServer describes a machine that joins as a server.
type JoiningServer struct {
	Name    string `json:"name"`
	Address string `json:"address"`         // host:port at which agents and the other servers reach it
	Version string `json:"version"`         // of Mainstay
	Level   int    `json:"level,omitempty"` // the newest format level that it can read
}

// Membership describes the cluster to a machine that has joined it.
type Membership struct {
	Cluster     string   `json:"cluster"`
	Certificate string   `json:"certificate"` // PEM; empty for a server, which issues its own
	Authority   string   `json:"authority"`   // PEM of the CA certificate
	Servers     []string `json:"servers"`     // host:port of every server
	// Only a server gets the following: the CA's key, with which it issues certificates for itself and others, and the
	// repository that the cluster follows.
	AuthorityKey string `json:"authorityKey,omitempty"` // PEM
	Repo         string `json:"repo,omitempty"`         // without credentials
	Branch       string `json:"branch,omitempty"`
	Path         string `json:"path,omitempty"`
}

// RenewRequest asks for a new certificate for the same node.
type RenewRequest struct {
	Request string `json:"request,omitempty"` // as in JoinRequest
	// Keeps, if set, identifies the CA that the node now trusts and that issued its certificate, in the form of
	// PodsResponse.Authority. Such a request only informs the server and renews nothing.
	Keeps string `json:"keeps,omitempty"`
}

// Join asks the servers in turn to let this machine join. The client's transport must verify the server before it sends
// anything, because the request contains the token.
func (c *Client) Join(ctx context.Context, r JoinRequest) (Membership, error) {
	return call[Membership](ctx, c, PathJoin, r, requestTimeout)
}

// Renew returns the certificate for a new key.
func (c *Client) Renew(ctx context.Context, r RenewRequest) (Membership, error) {
	return call[Membership](ctx, c, PathRenew, r, requestTimeout)
}
