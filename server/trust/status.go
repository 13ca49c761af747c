package trust

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
)

// Status describes the cluster's CA and how far its rotation has come.
type Status struct {
	Authority string     `json:"authority"` // a prefix of the CA's pin
	Expires   time.Time  `json:"expires"`
	Former    string     `json:"former,omitempty"` // like Authority; "" unless a rotation is under way
	Since     *time.Time `json:"since,omitempty"`  // when the rotation began
	Servers   int        `json:"servers"`
	Nodes     int        `json:"nodes"`
	Waiting   []Waiting  `json:"waiting"` // machines that finishing the rotation would cut off
	Tokens    int        `json:"tokens"`  // join tokens that finishing it would invalidate
}

// Waiting is a machine that may still depend on the former CA.
type Waiting struct {
	Role string `json:"role"` // object.RoleServer or object.RoleAgent
	Name string `json:"name"`
	Why  string `json:"why"`
}

// handshakeWait is how long a server may take to show its certificate.
const handshakeWait = 5 * time.Second

// Status returns the CA's status.
func (t *Trust) Status(ctx context.Context) (Status, error) {
	if err := t.ReadIndex(ctx); err != nil {
		return Status{}, err
	}
	view := t.Store.View()
	out := Status{
		Authority: pki.Short(t.Authority.Pin()),
		Expires:   t.Authority.Expires(),
		Former:    pki.Short(t.Authority.Former()),
		Servers:   state.Len[*object.Server](view),
		Nodes:     state.Len[*corev1.Node](view),
		Waiting:   []Waiting{},
	}
	stored, ok := storedAuthority(view)
	if !ok || stored.Spec.Rotating == nil {
		return out, nil
	}
	out.Since = &stored.Spec.Rotating.Time
	out.Waiting = slices.Concat(t.serversWaiting(ctx, view), t.nodesWaiting(view))
	for _, token := range t.Gate.Tokens() {
		if token.State == join.StateGood && !token.ForGit() && token.Created.Before(stored.Spec.Rotating.Time) {
			out.Tokens++
		}
	}
	return out, nil
}

// nodesWaiting lists the nodes that have not confirmed that they trust the new CA. Nodes that never joined, and the
// node of this process, need not confirm it.
func (t *Trust) nodesWaiting(r state.Reader) (waiting []Waiting) {
	mark := t.Authority.Mark()
	for node := range state.List[*corev1.Node](r, "") {
		neverJoined := node.Annotations[object.MachineAnnotation] == "" && !object.Joined(node)
		if neverJoined || t.isOwn(node) || join.Settled(node, mark) {
			continue
		}
		why := "it has yet to renew its certificate: it does so by itself within a minute; " +
			"an agent of an older version cannot"
		if !object.NodeReady(node) {
			why = "it is not Ready: start its agent, which does the rest"
		}
		waiting = append(waiting, Waiting{Role: object.RoleAgent, Name: node.Name, Why: why})
	}
	return waiting
}

func (t *Trust) isOwn(node *corev1.Node) bool {
	own := t.OwnNode.Load()
	return own != nil && *own == node.Name
}

// serversWaiting lists the servers that do not show a certificate of the new CA.
func (t *Trust) serversWaiting(ctx context.Context, r state.Reader) []Waiting {
	var mu sync.Mutex
	var asked sync.WaitGroup
	var waiting []Waiting
	for server := range state.List[*object.Server](r, "") {
		if server.Name == t.ID || server.Spec.Pending {
			continue
		}
		asked.Go(func() {
			if why := t.notMoved(ctx, server.Spec.Address); why != "" {
				mu.Lock()
				defer mu.Unlock()
				waiting = append(waiting, Waiting{Role: object.RoleServer, Name: server.Name, Why: why})
			}
		})
	}
	asked.Wait()
	slices.SortFunc(waiting, func(a, b Waiting) int { return cmp.Compare(a.Name, b.Name) })
	return waiting
}

// notMoved says why a server seems not to have the new CA yet. It returns "" if the server has it.
func (t *Trust) notMoved(ctx context.Context, address string) string {
	ctx, cancel := context.WithTimeout(ctx, handshakeWait)
	defer cancel()
	conn, err := (&tls.Dialer{Config: t.Self.ToServers()}).DialContext(ctx, "tcp", address)
	if err != nil {
		return "it does not answer at " + address + ": start it, or remove it from the cluster"
	}
	defer func(conn net.Conn) { _ = conn.Close() }(conn)
	if !t.Authority.Signed(conn.(*tls.Conn).ConnectionState().PeerCertificates[0]) {
		return "it has yet to take over the new authority"
	}
	return ""
}
