package secretstore

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
)

// Hosts lists the hosts that stores may use. An empty list allows all hosts.
type Hosts []hostRule

// The errors with which Dial refuses to connect.
var (
	ErrForbiddenAddress = unavailable("stores may not use link-local, unspecified, multicast or metadata addresses")
	ErrHostNotAllowed   = unavailable("the servers do not allow the store's host: add it to --secret-store-hosts")
)

// hostRule matches by name or by address.
type hostRule struct {
	name    string // may begin with "*."
	network netip.Prefix
	port    string // "" matches all ports
}

var hostName = regexp.MustCompile(`^(\*\.)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`)

// ParseHosts parses entries such as vault.example.com, *.svc, 127.0.0.1:8200 and 10.0.0.0/8.
func ParseHosts(entries []string) (hosts Hosts, err error) {
	for _, entry := range entries {
		host, port, err := net.SplitHostPort(entry)
		if _, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil {
			host, port = entry, ""
		}
		rule := hostRule{port: port}
		if address, err := netip.ParseAddr(host); err == nil {
			rule.network = netip.PrefixFrom(address, address.BitLen())
		} else if rule.network, err = netip.ParsePrefix(host); err != nil {
			rule.name = canonicalName(host)
		}
		if !rule.network.IsValid() && !hostName.MatchString(rule.name) {
			return nil, fmt.Errorf("%q is not a host name, *.DOMAIN, an IP address or a CIDR", entry)
		}
		hosts = append(hosts, rule)
	}
	return hosts, nil
}

// canonicalName makes the names of a Service equal, with and without the cluster's domain.
func canonicalName(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if service, ok := strings.CutSuffix(host, ".svc.cluster.local"); ok {
		return service + ".svc"
	}
	return host
}

// Check returns an error unless a store may connect to an address, which it has resolved from the name host.
func (h Hosts) Check(host string, address netip.AddrPort) error {
	ip, name := address.Addr().Unmap().WithZone(""), canonicalName(host)
	if netguard.IsForbidden(ip) {
		return ErrForbiddenAddress
	}
	matches := func(rule hostRule) bool {
		domain, isWildcard := strings.CutPrefix(rule.name, "*")
		byName := rule.name != "" && (name == rule.name || isWildcard && strings.HasSuffix(name, domain))
		return (byName || rule.network.Contains(ip)) && (rule.port == "" || rule.port == fmt.Sprint(address.Port()))
	}
	if len(h) > 0 && !slices.ContainsFunc(h, matches) {
		return ErrHostNotAllowed
	}
	return nil
}

// Dial connects to address on behalf of the name host. It checks each IP address just before it connects, so DNS
// cannot change the address in between.
func (h Hosts) Dial(ctx context.Context, host, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, resolved string, _ syscall.RawConn) error {
		parsed, err := netip.ParseAddrPort(resolved)
		if err != nil {
			return err
		}
		return h.Check(host, parsed)
	}}
	return dialer.DialContext(ctx, "tcp", address)
}

// Services allows the cluster's Services only.
func Services() Hosts { return Hosts{{name: "*.svc"}} }
