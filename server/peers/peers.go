// Package peers lets the servers of a cluster talk to each other: it finds the other servers and the leader, sends them
// requests, and serves theirs. Start at Handle.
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

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// pingInterval and pingTimeout together bound how long a server that vanished without closing its connection goes
// unnoticed.
const (
	pingInterval = 2 * time.Second
	pingTimeout  = 2 * time.Second
)

// Peers is this server's connection to the other servers. All parts that talk to them share it.
type Peers struct {
	ID        string // this server's name
	Advertise string // host:port at which the others reach this server
	Store     *state.Store
	Raft      *raftlog.Log             // nil until the log is open
	Self      *pki.RenewingCertificate // this server's certificate
	Dial      Dial                     // nil means plain TCP
	Known     []string                 // server addresses to use until the store lists them
	Log       *slog.Logger

	CaughtUp atomic.Bool // whether the log has been replayed to its end

	requests http.ServeMux      // routes requests from other servers
	probes   singleflight.Group // deduplicates concurrent probes of the other servers
}

// Dial is the type of net.Dialer's DialContext.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

func (p *Peers) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if p.Dial != nil {
		return p.Dial(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// DialTLS connects to another server with this server's certificate, and negotiates the given ALPN protocol.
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
	tlsConn := tls.Client(conn, config)
	if err := tlsConn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("dial server %s: %w", address, err), conn.Close())
	}
	return tlsConn, nil
}

// OtherAddresses lists candidate addresses of the other servers, starting with the leader's. It omits this server's own
// addresses, including former ones.
func (p *Peers) OtherAddresses(ctx context.Context) (addresses []string) {
	var found []string
	if id, leader := p.Raft.Leader(); id != p.ID {
		found = append(found, leader)
	}
	members, _ := p.Raft.Members(ctx) // without a quorum, the store may know nothing yet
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
// would reject the old certificate.
type transport struct {
	*http.Transport
	bundleHash func() string          // the bundle hash of the current CA
	lastHash   atomic.Pointer[string] // the CA's bundle hash at the last request; nil before the first request
}

// Transport returns an HTTP transport to the other servers. bundleHash returns the bundle hash of the current CA.
func (p *Peers) Transport(bundleHash func() string) http.RoundTripper {
	return &transport{bundleHash: bundleHash, Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, pingInterval+pingTimeout)
			defer cancel()
			return p.DialTLS(ctx, "h2", address)
		},
		ForceAttemptHTTP2:   true,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     time.Minute,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingTimeout},
	}}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	hash := t.bundleHash()
	if before := t.lastHash.Swap(&hash); before != nil && *before != hash {
		t.CloseIdleConnections()
	}
	return t.Transport.RoundTrip(r)
}
