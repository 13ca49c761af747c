package object

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// The roles of a JoinToken: what a machine joins as, or what git may do with the cluster's own repository.
const (
	RoleServer = "server"
	RoleAgent  = "agent"
	RolePush   = "push" // pull and push
	RolePull   = "pull"
)

// HolderAnnotation of a JoinToken says who or what the token was created for.
const HolderAnnotation = "mainstay.dev/holder"

// JoinToken lets machines join the cluster, or git use its repository. It is cluster-scoped, named by the public part
// of the token, and never leaves the servers: the API does not serve it, and no repository declares one.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type JoinToken struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec JoinTokenSpec `json:"spec"`
}

// JoinTokenSpec says what a token allows. Every write to it is conditional on its resource version.
type JoinTokenSpec struct {
	Role    string      `json:"role"`
	Hash    []byte      `json:"hash"` // hash of the token's secret part, salted with the name
	Expires metav1.Time `json:"expires"`
	Once    bool        `json:"once,omitempty"` // valid for a single machine
	Revoked bool        `json:"revoked,omitempty"`
	Uses    int32       `json:"uses"` // how many machines have joined with the token
}

// Authority is the cluster's CA, which all servers share. It is cluster-scoped, there is only one, and it never leaves
// the servers and their backups, because its key can sign certificates for any server or node.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Authority struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec AuthoritySpec `json:"spec"`
}

// AuthorityName is the name of the one Authority.
const AuthorityName = "cluster"

// AuthoritySpec holds the CA's certificates and key as servers keep them on disk.
type AuthoritySpec struct {
	Certificates []byte       `json:"certificates"`       // PEM
	Key          []byte       `json:"key"`                // PEM
	Rotating     *metav1.Time `json:"rotating,omitempty"` // when the current rotation began; nil if there is none
	// Revoked names the removed servers, whose certificates are no longer accepted. It is emptied when a rotation ends,
	// because their certificates are then signed by a CA that nobody trusts.
	Revoked []string `json:"revoked,omitempty"`
}

// Server is a member of the control plane, or a host that a token has admitted and that is still joining. It is
// cluster-scoped and has the server's name in the Raft configuration. Repositories cannot declare Servers. A server
// without such an object is not a member and needs a token to join again.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Server struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec ServerSpec `json:"spec"`
}

// ServerSpec is what a server reports about itself.
type ServerSpec struct {
	Address string `json:"address"` // host:port, for agents
	// Endpoint is ip:port, for Pods. It is empty if Pods cannot reach the server.
	Endpoint string `json:"endpoint,omitempty"`
	Version  string `json:"version"` // the server's Mainstay version
	// Level is the newest format level that the server reads; 0 if it has not reported one yet.
	Level int `json:"level,omitempty"`
	// Pending is true once a token has admitted the server, until it is a member of the Raft cluster.
	Pending bool `json:"pending,omitempty"`
	// NonVoter is true for a server that receives the whole log but does not vote.
	NonVoter bool `json:"nonVoter,omitempty"`
	// UIURL is the public URL of the web UI, from the server's flags. It is empty below HealthLevel.
	UIURL string `json:"uiURL,omitempty"`
	// WebhookURL is the public URL of the Git host's webhook, from the server's flags. It is empty below WebhookLevel.
	WebhookURL string `json:"webhookURL,omitempty"`
}

// WebhookLevel added ServerSpec.WebhookURL.
const WebhookLevel = 10

// Role returns Voter, NonVoter, or Pending until the server is a member.
func (s *Server) Role() string {
	switch {
	case s.Spec.Pending:
		return "Pending"
	case s.Spec.NonVoter:
		return "NonVoter"
	}
	return "Voter"
}
