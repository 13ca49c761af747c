package router

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
)

func TestAllowListsUnderstandIPv6(t *testing.T) {
	const ranges = "2001:db8::/32,fe80::/10,10.0.0.0/8,::ffff:172.16.0.0/108"
	d := newManifestRouter(t,
		ingressOf("web", "a", "/", "whitelist-source-range="+ranges),
		ingressOf("four", "four", "/", "whitelist-source-range=0.0.0.0/0"),
		ingressOf("six", "six", "/", "whitelist-source-range=::/0"))
	for from, want := range map[string]string{
		"[2001:db8::1]:1":     "web /",
		"[2001:db9::1]:1":     "403",
		"[fe80::1%eth0]:1":    "web /",
		"[::ffff:10.0.0.1]:1": "web /",
		"[::10.0.0.1]:1":      "403",
		"172.16.0.1:1":        "web /",
		"172.32.0.1:1":        "403",
	} {
		d.want(t, from, map[string]string{"80 a /": want})
	}
	d.want(t, "[2001:db8::1]:1", map[string]string{"80 four /": "403", "80 six /": "six /"})
	d.want(t, fromOutside, map[string]string{"80 four /": "four /", "80 six /": "403"})
}

func TestForwardedHeadersUnderstandIPv6(t *testing.T) {
	d := newManifestRouter(t, ingressOf("web", "a", "/", ""))
	d.update.Settings.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("fd00::/8")}
	d.load()
	for _, tc := range []struct{ from, header, wantFor, wantClient string }{
		{"[2001:db8::1]:1", "2001:db8::7", "2001:db8::1", "2001:db8::1"},
		{"[fe80::1%eth0]:1", "2001:db8::7", "fe80::1", "fe80::1"},
		{"[fd00::1]:1", "2001:db8::7, fd00::2", "2001:db8::7, fd00::2, fd00::1", "2001:db8::7"},
		{"[fd00::1]:1", "[2001:db8::7]:5000", "[2001:db8::7]:5000, fd00::1", "2001:db8::7"},
		{"[fd00::1]:1", "[2001:db8::7]", "[2001:db8::7], fd00::1", "2001:db8::7"},
		{"[fd00::1]:1", "2001:db8::7%text", "2001:db8::7%text, fd00::1", "2001:db8::7"},
		{"[fd00::1]:1", "::ffff:192.0.2.7", "::ffff:192.0.2.7, fd00::1", "192.0.2.7"},
	} {
		got := d.send(tc.from, "GET 80 a /", "X-Forwarded-For: "+tc.header).Header()
		gotFor, gotClient := got.Get("Got-X-Forwarded-For"), got.Get("Got-X-Real-Ip")
		if gotFor != tc.wantFor || gotClient != tc.wantClient {
			t.Errorf("%+v: the backend got %q and the client %s", tc, gotFor, gotClient)
		}
	}
}

func TestAccessLogHasTheWholeIPv6Address(t *testing.T) {
	d := newManifestRouter(t, ingressOf("web", "a", "/", "limit-rpm=1"))
	d.update.Settings.AccessLog = true
	d.load()
	d.send("[2001:db8::7]:1", "GET 80 a /")
	if line := <-d.accessLog.lines; !bytes.Contains(line, []byte(`"client":"2001:db8::7"`)) {
		t.Errorf("the line is %s", line)
	}
}

func TestRateLimitsCountIPv6ClientsBySubnet(t *testing.T) {
	d := newManifestRouter(t, ingressOf("web", "a", "/", "limit-connections=1"))
	routes := []*route{&d.vhosts["a:80"].routes[0]}
	quota := &middleware{Middleware: &ingress.Middleware{Quota: &ingress.Quota{Concurrent: 1}}}
	for _, tc := range []struct {
		client string
		want   bool
	}{
		{"2001:db8::1", true},
		{"2001:db8::ffff:0:0:2", false},
		{"2001:db8:0:1::1", true},
		{"192.0.2.7", true},
		{"192.0.2.8", true},
	} {
		x := &exchange{router: d.Router, client: netip.MustParseAddr(tc.client)} // its request stays in flight
		byAnnotation, byMiddleware := x.passesRateLimits(routes), x.withinQuota(routes[0], quota)
		if byAnnotation != tc.want || byMiddleware != tc.want {
			t.Errorf("%s passes the annotation: %t, and the middleware: %t", tc.client, byAnnotation, byMiddleware)
		}
	}
}

// A CA prefers a host's AAAA record.
func TestChallengesAreServedToIPv6Clients(t *testing.T) {
	d := newManifestRouter(t, ingressOf("web", "a", "/", "whitelist-source-range=10.0.0.0/8"))
	d.update.Challenges = map[string]string{"token": "proof"}
	d.load()
	for _, host := range []string{"a", "[2001:db8::2]:80"} {
		if got := d.send("[2001:db8::1]:1", "GET 80 "+host+" "+challengePath+"token"); got.Body.String() != "proof" {
			t.Errorf("%s: %d %s", host, got.Code, got.Body)
		}
	}
}
