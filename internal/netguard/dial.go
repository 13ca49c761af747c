package netguard

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"syscall"
	"time"
)

// connectTimeout is shared by all addresses of a host.
const connectTimeout = 30 * time.Second

// Dial connects to a host:port, if the Rule allows it.
func (r Rule) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address) // the dialer reports errors
	return r.DialAs(ctx, host, network, address)
}

// DialAs connects to address on behalf of the name host, such as that of a Service. It checks each IP address just
// before it connects, so DNS cannot change the address in between.
func (r Rule) DialAs(ctx context.Context, host, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: connectTimeout, Control: func(_, resolved string, _ syscall.RawConn) error {
		parsed, err := netip.ParseAddrPort(resolved)
		if err != nil {
			return err
		}
		return r.Check(host, parsed)
	}}
	return dialer.DialContext(ctx, network, address)
}

// lookupTimeout is short, because a machine behind a proxy may have no name server.
const lookupTimeout = 5 * time.Second

// CheckHost applies the zero Rule to all addresses of a host, for a program that cannot use Dial. An unknown name
// passes: the program may have a proxy or another resolver.
func CheckHost(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if slices.ContainsFunc(ips, isForbidden) {
		return ErrForbidden
	}
	return nil
}

// Transport applies a Rule to each request, and so to each redirect.
type Transport struct {
	rule            Rule
	direct, proxied *http.Transport
}

// Transport returns a Transport with the settings of base. The Rule does not apply to the address of base's proxy,
// which no commit can choose.
func (r Rule) Transport(base *http.Transport) *Transport {
	t := &Transport{rule: r, direct: base.Clone(), proxied: base.Clone()}
	// A clone may offer HTTP/2 in its TLS settings, but with a custom dialer it would not speak it.
	t.direct.ForceAttemptHTTP2, t.proxied.ForceAttemptHTTP2 = true, true
	t.direct.Proxy, t.direct.DialContext = nil, r.Dial
	t.proxied.DialContext = (&net.Dialer{Timeout: connectTimeout}).DialContext
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if !t.usesProxy(req) {
		return t.direct.RoundTrip(req)
	}
	if err := t.rule.CheckResolved(req.Context(), req.URL); err != nil {
		if req.Body != nil {
			req.Body.Close()
		}
		return nil, err
	}
	return t.proxied.RoundTrip(req)
}

func (t *Transport) usesProxy(req *http.Request) bool {
	if t.proxied.Proxy == nil {
		return false
	}
	proxy, err := t.proxied.Proxy(req)
	return proxy != nil || err != nil // the transport reports the error
}

// CloseIdleConnections closes the connections that are not in use.
func (t *Transport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.proxied.CloseIdleConnections()
}

// CheckResolved requires that all addresses of a host are allowed. A proxy, for example, may choose any of them.
func (r Rule) CheckResolved(ctx context.Context, u *url.URL) error {
	err := r.CheckURL(u)
	if !errors.Is(err, ErrNotAllowed) {
		return err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
	for _, ip := range ips {
		err = cmp.Or(err, r.Check(u.Hostname(), netip.AddrPortFrom(ip, addressOf(u).Port())))
	}
	return err
}
