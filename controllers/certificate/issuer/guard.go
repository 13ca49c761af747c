package issuer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/hosts"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20 // bytes
)

var (
	errForbiddenAddress = errors.New("issuers may not use link-local, unspecified, multicast or metadata addresses")
	errInternalAddress  = errors.New("the host has an internal address: add it to the servers' --issuer-hosts")
)

// Network decides where an issuer may connect. The zero value allows only public addresses.
type Network struct {
	View    state.Reader   // resolves the names of Services; may be nil
	Hosts   netguard.Hosts // the internal hosts that are allowed
	Trusted bool           // all internal hosts are allowed
}

func (m *manager) network(s *signer) Network {
	return Network{View: m.store.View(), Hosts: m.Hosts, Trusted: s.Namespace == "" && !m.Restricted}
}

func (n Network) rule() netguard.Rule {
	if n.Trusted {
		return netguard.Rule{}
	}
	return netguard.Rule{Scope: netguard.Public, Hosts: n.Hosts}
}

func (n Network) check(host string, address netip.AddrPort) error {
	switch err := n.rule().Check(host, address); {
	case errors.Is(err, netguard.ErrForbidden):
		return errForbiddenAddress
	case err != nil:
		return errInternalAddress
	}
	return nil
}

func isService(host string) bool {
	return strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local")
}

// Resolve returns the allowed addresses of a host:port. Callers connect to those, so that DNS cannot change the
// address after the check.
func (n Network) Resolve(ctx context.Context, address string) (allowed []netip.AddrPort, err error) {
	host, portText, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, errors.New("the address has no valid port")
	}
	name := host
	if isService(host) && n.View != nil {
		resolved, err := tables.ResolveService(n.View, address)
		if err != nil || resolved == address {
			return nil, errors.New("the host is not a Service with a cluster IP")
		}
		name, _, _ = net.SplitHostPort(resolved)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	for _, ip := range ips {
		candidate := netip.AddrPortFrom(ip.Unmap(), uint16(port))
		err = n.check(host, candidate)
		if err == nil {
			allowed = append(allowed, candidate)
		}
	}
	if len(allowed) == 0 {
		return nil, err
	}
	return allowed, nil
}

// Dial connects to an allowed address of a host:port.
func (n Network) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	addresses, err := n.Resolve(ctx, address)
	host, _, _ := net.SplitHostPort(address)
	for _, candidate := range addresses {
		attempt, cancel := context.WithTimeout(ctx, requestTimeout/time.Duration(len(addresses)))
		conn, err = n.rule().DialAs(attempt, host, network, candidate.String())
		cancel()
		if err == nil {
			break
		}
	}
	return conn, err
}

// client returns a client that uses no proxy and follows no redirect.
func (n Network) client(ctx context.Context, config *tls.Config) *http.Client {
	transport := &http.Transport{DialContext: n.Dial, TLSClientConfig: config, DisableKeepAlives: true}
	return &http.Client{
		Timeout:       requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     boundedTransport(ctx, transport),
	}
}

// boundedTransport limits the size of responses. Its requests end with ctx, even if a library gives them another
// context.
func boundedTransport(ctx context.Context, transport http.RoundTripper) http.RoundTripper {
	return roundTripper(func(r *http.Request) (*http.Response, error) {
		requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		context.AfterFunc(requestCtx, cancel) // the caller reads the body after this function has returned
		response, err := transport.RoundTrip(r.WithContext(requestCtx))
		if err == nil {
			response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
		}
		return response, err
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// checkHosts returns an error if a Certificate would use HTTP-01 for a host of another namespace. The routers would
// serve its challenge, although it does not control the host.
func checkHosts(r state.Reader, t *task) error {
	owners := map[string][]string{}
	for _, host := range hosts.WithTLSNames(r) {
		for _, secret := range host.Secrets() { // a Gateway may be in another namespace than its routes
			owners[host.Name] = append(owners[host.Name], secret.Namespace)
		}
		for _, rule := range host.Rules {
			owners[host.Name] = append(owners[host.Name], rule.Origin.Namespace)
		}
	}
	delete(owners, ingress.AnyHost) // a default backend claims no name
	for _, host := range t.Hosts() {
		namespaces, served := ingress.Find(owners, host)
		usesHTTP01 := t.signer.dnsSolver(t.ManagedCertificate, host) == nil
		if served && usesHTTP01 && !slices.Contains(namespaces, t.Namespace) {
			return fmt.Errorf("another namespace serves %s: move the Certificate there, or use a dns01 solver", host)
		}
	}
	return nil
}
