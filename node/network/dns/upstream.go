package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/singleflight"
)

const (
	// serverTimeout is how long to wait for one nameserver before trying the next. Clients give up after 5 s.
	serverTimeout = 2 * time.Second
	// maxInFlight bounds how many queries wait for nameservers. Reaching the limit means that the nameservers are down.
	maxInFlight = 1000
	// udpSize is the largest message that avoids IP fragmentation on any network path.
	udpSize = 1232
)

var (
	errNoServers      = errors.New("the host's resolv.conf has no usable nameserver: add one")
	errTooManyQueries = errors.New("too many concurrent queries to upstream nameservers")
)

// upstream forwards queries to the host's nameservers. Clients with the same query share one request. So if a
// nameserver forwards a query back here, the request waits for itself and times out instead of looping forever.
type upstream struct {
	resolvers resolvConfCache
	port      uint16
	timeout   func(server netip.Addr) time.Duration // serverTimeout, except in tests
	cache     *cache
	group     singleflight.Group
	inFlight  chan struct{} // holds a token for each waiting query
	// preferred is the index of the nameserver that responded last, so that a dead nameserver delays only one query.
	preferred atomic.Int64
}

func newUpstream(resolvConf string) *upstream {
	return &upstream{
		resolvers: resolvConfCache{path: resolvConf},
		port:      dnsPort,
		timeout:   func(netip.Addr) time.Duration { return serverTimeout },
		cache:     newCache(),
		inFlight:  make(chan struct{}, maxInFlight),
	}
}

// resolve returns a copy of the response, and whether it came from the cache. It never queries the nameserver whose
// address is skip.
func (u *upstream) resolve(ctx context.Context, q question, skip netip.Addr) (m *dns.Msg, cached bool, err error) {
	if m := u.cache.get(q, time.Now()); m != nil {
		return m, true, nil
	}
	select {
	case u.inFlight <- struct{}{}:
		defer func() { <-u.inFlight }()
	default:
		return nil, false, errTooManyQueries
	}
	key := fmt.Sprintf("%s %d %t %t %s", q.name, q.qtype, q.dnssec, q.checkingDisabled, q.nameservers)
	got, err, _ := u.group.Do(key, func() (any, error) {
		if m := u.cache.get(q, time.Now()); m != nil { // the same query may have ended since the first look
			return m, nil
		}
		m, err := u.queryServers(ctx, q, skip)
		if err == nil {
			u.cache.put(q, m, time.Now())
		}
		return m, err
	})
	if err != nil {
		return nil, false, err
	}
	return got.(*dns.Msg).Copy(), false, nil
}

// queryServers queries the nameservers in turn until one responds.
func (u *upstream) queryServers(ctx context.Context, q question, skip netip.Addr) (*dns.Msg, error) {
	servers, err := u.resolvers.get(time.Now())
	preferred := &u.preferred
	if q.nameservers[0].IsValid() {
		servers, err = slices.DeleteFunc(q.nameservers[:], func(a netip.Addr) bool { return !a.IsValid() }), nil
		preferred = new(atomic.Int64) // a client's own nameservers are tried in order
	}
	errs := []error{err}
	first := int(preferred.Load())
	for i := range servers {
		index := (first + i) % len(servers)
		if servers[index] == skip {
			continue
		}
		m, err := u.queryServer(ctx, q, servers[index])
		if err == nil {
			preferred.Store(int64(index))
			return m, nil
		}
		errs = append(errs, err)
	}
	if len(errs) == 1 {
		errs = append(errs, errNoServers)
	}
	return nil, fmt.Errorf("resolve %s: %w", q.name, errors.Join(errs...))
}

// queryServer queries one nameserver.
func (u *upstream) queryServer(ctx context.Context, q question, server netip.Addr) (*dns.Msg, error) {
	r := new(dns.Msg)
	r.SetQuestion(q.name, q.qtype)
	r.CheckingDisabled = q.checkingDisabled
	r.SetEdns0(udpSize, q.dnssec)
	address := net.JoinHostPort(server.String(), strconv.Itoa(int(u.port)))
	m, err := exchangeWith(ctx, r, address, u.timeout(server))
	if err == nil && m.Rcode == dns.RcodeFormatError { // the nameserver does not support EDNS0
		r.Extra = nil
		m, err = exchangeWith(ctx, r, address, u.timeout(server))
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("nameserver %s: %w", server, err)
	case len(m.Question) != 1 || dns.CanonicalName(m.Question[0].Name) != q.name || m.Question[0].Qtype != q.qtype:
		return nil, fmt.Errorf("nameserver %s: response does not match the query", server)
	case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
		return nil, fmt.Errorf("nameserver %s: %s", server, dns.RcodeToString[m.Rcode])
	}
	return m, nil
}

// exchangeWith queries over UDP, and again over TCP if the response is truncated.
func exchangeWith(ctx context.Context, r *dns.Msg, address string, timeout time.Duration) (*dns.Msg, error) {
	client := &dns.Client{Timeout: timeout, UDPSize: udpSize}
	m, _, err := client.ExchangeContext(ctx, r, address)
	if err == nil && m.Truncated {
		client.Net = "tcp"
		m, _, err = client.ExchangeContext(ctx, r, address)
	}
	return m, err
}
