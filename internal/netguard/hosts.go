package netguard

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Hosts is a list of hosts from a flag.
type Hosts []hostRule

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
		number, portErr := strconv.ParseUint(port, 10, 16)
		port = fmt.Sprint(number) // as has compares it, without leading zeros
		if err != nil || portErr != nil {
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

// has reports whether a host is listed by its name or by its address. The IP address may be invalid, if it is unknown.
func (h Hosts) has(host string, address netip.AddrPort) bool {
	ip, name := address.Addr().Unmap().WithZone(""), canonicalName(host)
	return slices.ContainsFunc(h, func(rule hostRule) bool {
		domain, isWildcard := strings.CutPrefix(rule.name, "*")
		byName := rule.name != "" && (name == rule.name || isWildcard && strings.HasSuffix(name, domain))
		return (byName || rule.network.Contains(ip)) && (rule.port == "" || rule.port == fmt.Sprint(address.Port()))
	})
}

// addressOf returns the port of a URL, and its IP address unless the host is a name.
func addressOf(u *url.URL) netip.AddrPort {
	defaults := map[string]string{"http": "80", "https": "443", "oci": "443", "sftp": "22", "ssh": "22"}
	port, _ := strconv.ParseUint(cmp.Or(u.Port(), defaults[u.Scheme]), 10, 16)
	ip, _ := netip.ParseAddr(u.Hostname())
	return netip.AddrPortFrom(ip, uint16(port))
}

// HostOf lists only the host and port of a URL.
func HostOf(u *url.URL) Hosts {
	return Hosts{{name: canonicalName(u.Hostname()), port: fmt.Sprint(addressOf(u).Port())}}
}

// Only returns the Rule that allows only these hosts, or all hosts if there are none.
func (h Hosts) Only() Rule {
	if len(h) == 0 {
		return Rule{}
	}
	return Rule{Scope: Listed, Hosts: h}
}

// Services allows the cluster's Services only.
func Services() Hosts { return Hosts{{name: "*.svc"}} }
