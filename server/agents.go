package server

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// agentRouteTimeout is how long one route to an agent is tried, if there is another.
const agentRouteTimeout = 3 * time.Second

// agentTransport returns an HTTP transport that reaches agents at https://<node name>. It checks that the agent's
// certificate has the node's name.
func (s *server) agentTransport() http.RoundTripper {
	return &http.Transport{DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		node, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, fmt.Errorf("connect to an agent: %w", err)
		}
		return s.dialAgent(ctx, node)
	}}
}

// dialAgent tries the routes to an agent in turn. The error is that of the first.
func (s *server) dialAgent(ctx context.Context, node string) (net.Conn, error) {
	routes, firstErr := agentproxy.Routes(s.store.View(), node, localAddresses)
	for i, route := range routes {
		attempt, cancel := context.WithCancel(ctx)
		if i < len(routes)-1 {
			time.AfterFunc(agentRouteTimeout, cancel)
		}
		conn, err := s.dialRoute(attempt, node, route)
		cancel()
		if err == nil {
			return conn, nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, firstErr
}

func (s *server) dialRoute(ctx context.Context, node string, route agentproxy.Route) (net.Conn, error) {
	if route.Relay == "" {
		return s.self.DialNode(ctx, node, route.Address)
	}
	relay, err := s.self.DialNode(ctx, route.Relay, route.RelayAddress)
	if err != nil {
		return nil, fmt.Errorf("connect through node %s: %w", route.Relay, err)
	}
	defer context.AfterFunc(ctx, func() { _ = relay.Close() })()
	conn := tls.Client(relay, s.self.ToNode(node)) // the relay cannot read it
	err = requestRelay(relay, route)
	if err == nil {
		err = conn.HandshakeContext(ctx)
	}
	if err != nil {
		_ = relay.Close()
		return nil, fmt.Errorf("connect through node %s: %w", route.Relay, err)
	}
	return conn, nil
}

// requestRelay asks an agent to connect conn to the route's address. That sends nothing before the TLS handshake, so
// the buffer holds no more than the response.
func requestRelay(conn net.Conn, route agentproxy.Route) error {
	req := &http.Request{
		Method: http.MethodPost,
		URL:    &url.URL{Host: route.Relay, Path: nodeproto.PathRelay + route.Address},
		Header: http.Header{"Connection": {"Upgrade"}, "Upgrade": {nodeproto.ConnectProtocol}},
	}
	if err := req.Write(conn); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("it cannot reach %s (%s): see `mainstay health`", route.Address, resp.Status)
	}
	return nil
}

// publicHost returns the name or address by which others see the host of an agent. For this server's own host, only the
// operator knows that.
func (s *server) publicHost(from netip.Addr) string {
	if !from.IsLoopback() && !slices.Contains(localAddresses(), from) {
		return from.String()
	}
	host, _, _ := net.SplitHostPort(s.advertise) // advertiseAddress has checked it
	return host
}
