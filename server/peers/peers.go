// Package peers lets the servers of a cluster talk to each other: it finds the other servers and the leader, sends them
// requests, and answers theirs. Start at AtLeader and Handle, the two ends of a request.
package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// ping and pong together bound how long a server that vanished without closing its connection goes unnoticed.
const (
	ping = 2 * time.Second
	pong = 2 * time.Second
)

// Peers is this server's connection to the other servers. All parts that talk to them share it.
type Peers struct {
	ID        string // this server's name
	Advertise string // host:port at which the others reach this server
	Store     *state.Store
	Raft      *raftlog.Log  // nil until the log is open
	Self      *pki.Renewing // this server's certificate
	Dial      Dial          // nil means plain TCP
	Known     []string      // server addresses to use until the store lists them
	Log       *slog.Logger

	Complete atomic.Bool // whether the log has been replayed to its end

	requests http.ServeMux      // routes requests from other servers
	census   singleflight.Group // deduplicates concurrent probes of the other servers
}

// Dial is the type of net.Dialer's DialContext.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

func (p *Peers) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if p.Dial != nil {
		return p.Dial(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// DialTLS connects to another server with this server's certificate, and speaks protocol with it.
func (p *Peers) DialTLS(ctx context.Context, protocol, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("dial server %s: %w", address, err)
	}
	conn, err := p.dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	config := p.Self.ToServers()
	config.NextProtos = []string{protocol}
	config.ServerName = host
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("dial server %s: %w", address, err), conn.Close())
	}
	return secure, nil
}

// Others lists candidate addresses of the other servers, starting with the leader's. It omits this server's own
// addresses, including former ones.
func (p *Peers) Others(ctx context.Context) (addresses []string) {
	var found []string
	if id, leader := p.Raft.Leader(); id != p.ID {
		found = append(found, leader)
	}
	members, _ := p.Raft.Members(ctx) // without a majority, the store may know nothing yet
	for _, m := range members {
		if m.ID != p.ID {
			found = append(found, m.Address)
		}
	}
	for other := range state.List[*object.Server](p.Store.View(), "") {
		if other.Name != p.ID && !other.Spec.Pending {
			found = append(found, other.Spec.Address)
		}
	}
	for _, address := range slices.Concat(found, p.Known) {
		if address != "" && address != p.Advertise && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// transport sends HTTP requests to other servers. It drops its connections when the CA is rotated: the other servers
// would refuse the old certificate.
type transport struct {
	*http.Transport
	authority func() string          // the mark of the current CA
	lastMark  atomic.Pointer[string] // the mark of the CA at the last request; nil before the first
}

// Transport returns an HTTP transport to the other servers. authority returns the mark of the current CA.
func (p *Peers) Transport(authority func() string) http.RoundTripper {
	return &transport{authority: authority, Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, ping+pong)
			defer cancel()
			return p.DialTLS(ctx, "h2", address)
		},
		ForceAttemptHTTP2:   true,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     time.Minute,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: ping, PingTimeout: pong},
	}}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	now := t.authority()
	if before := t.lastMark.Swap(&now); before != nil && *before != now {
		t.CloseIdleConnections()
	}
	return t.Transport.RoundTrip(r)
}
