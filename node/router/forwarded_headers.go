package router

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// clientAddress returns the client's address, and whether the request came through a trusted proxy.
func (t *routingTable) clientAddress(in *http.Request) (client netip.Addr, proxied bool) {
	from, _ := netip.ParseAddrPort(in.RemoteAddr)
	client = canonical(from.Addr())
	if !prefixesContain(t.settings.TrustedProxies, client) {
		return client, false
	}
	forwarded := strings.Split(strings.Join(in.Header["X-Forwarded-For"], ","), ",")
	for _, text := range slices.Backward(forwarded) {
		address, err := parseHop(strings.TrimSpace(text))
		if err != nil {
			break
		}
		client = address
		if !prefixesContain(t.settings.TrustedProxies, client) {
			break
		}
	}
	return client, true
}

// parseHop parses an entry of X-Forwarded-For, to which some proxies add the port.
func parseHop(text string) (netip.Addr, error) {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return canonical(withPort.Addr()), nil
	}
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	address, err := netip.ParseAddr(text)
	return canonical(address), err
}

// canonical returns an address in the form that ranges match: IPv4 is not mapped to IPv6, and there is no zone.
func canonical(address netip.Addr) netip.Addr { return address.Unmap().WithZone("") }

// trustedHeader returns the first value in a header set by a trusted proxy. The first value comes from the hop nearest
// to the client. It returns "" if the request did not come from a trusted proxy.
func (x *exchange) trustedHeader(header string) string {
	if !x.viaTrustedProxy {
		return ""
	}
	first, _, _ := strings.Cut(x.in.Header.Get(header), ",")
	return strings.ToLower(strings.TrimSpace(first))
}

// scheme returns "https" if the client uses TLS, with the router or with a trusted proxy, and "http" otherwise.
func (x *exchange) scheme() string {
	proto := x.trustedHeader("X-Forwarded-Proto")
	for pair := range strings.SplitSeq(x.trustedHeader("Forwarded"), ";") { // RFC 7239
		if value, ok := strings.CutPrefix(strings.TrimSpace(pair), "proto="); ok {
			proto = cmp.Or(proto, strings.Trim(value, `"`))
		}
	}
	if x.in.TLS != nil || proto == "https" || proto == "wss" {
		return "https"
	}
	return "http"
}

// clientPort returns the port that the client has connected to.
func (x *exchange) clientPort() int32 {
	text := x.trustedHeader("X-Forwarded-Port")
	port := x.port
	if x.in.TLS == nil && x.scheme() == "https" { // the proxy terminates TLS, so the router's own port is irrelevant
		_, hostPort, _ := net.SplitHostPort(cmp.Or(x.trustedHeader("X-Forwarded-Host"), x.in.Host))
		text = cmp.Or(text, hostPort)
		port = httpsPort
	}
	if text == "" || text == "80" && x.scheme() == "https" { // port 80 belongs to a hop without TLS
		return port
	}
	if parsed, err := strconv.ParseUint(text, 10, 16); err == nil && parsed > 0 {
		return int32(parsed)
	}
	return port
}

func defaultPort(scheme string) int32 {
	if scheme == "https" {
		return httpsPort
	}
	return httpPort
}

// setForwardedHeaders sets the headers that tell a backend about the client. It keeps such headers if they come from a
// trusted proxy, and removes them otherwise.
func (x *exchange) setForwardedHeaders(out *http.Request) {
	for name := range out.Header {
		// A proxy that strips X-Forwarded-User from its clients' requests may well let X_Forwarded_User through.
		if isForwardingHeader(name) && (!x.viaTrustedProxy || strings.Contains(name, "_")) {
			delete(out.Header, name)
		}
	}
	client := x.client.String()
	values := [...]string{client, x.in.Host, x.scheme(), strconv.Itoa(int(x.clientPort())), client}
	out.Header["X-Forwarded-For"] = values[0:1:1]
	out.Header["X-Forwarded-Host"] = values[1:2:2]
	out.Header["X-Forwarded-Proto"] = values[2:3:3]
	out.Header["X-Forwarded-Port"] = values[3:4:4]
	out.Header["X-Real-Ip"] = values[4:5:5]
	if !x.viaTrustedProxy {
		return
	}
	hops := x.in.Header["X-Forwarded-For"]
	proxy, _ := parseHop(x.in.RemoteAddr) // clientAddress has parsed it
	values[0] = strings.Join(slices.Concat(hops, []string{proxy.String()}), ", ")
	if len(hops) == 0 {
		values[4] = cmp.Or(x.in.Header.Get("X-Real-Ip"), client)
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port"} {
		if x.in.Header.Get(name) != "" {
			out.Header[name] = slices.Clone(x.in.Header[name])
		}
	}
}

// isForwardingHeader reports whether a backend might trust a header as coming from a proxy. Many backends treat an
// underscore as a hyphen.
func isForwardingHeader(name string) bool {
	if name == "" || name[0] != 'X' && name[0] != 'F' {
		return false // names are in canonical form
	}
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	return strings.HasPrefix(name, "x-forwarded-") || name == "x-real-ip" || name == "forwarded"
}
