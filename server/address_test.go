package server

import (
	"net/netip"
	"testing"
)

func TestNodeIPFollowsAdvertiseAndListen(t *testing.T) {
	t.Parallel()
	var own []netip.Addr
	for _, ip := range []string{"127.0.0.1", "192.0.2.1", "198.51.100.1", "2001:db8::1", "fe80::1"} {
		own = append(own, netip.MustParseAddr(ip))
	}
	const none = "invalid IP"
	for _, tc := range []struct{ advertise, listen, want string }{
		{"", "127.0.0.1:7443", none},
		{"", "0.0.0.0:7443", none},
		{"", ":7443", none},
		{"", "[2001:db8::1]:7443", "2001:db8::1"},
		{"", "[fe80::1]:7443", none},
		{"", "198.51.100.1:7443", "198.51.100.1"},
		{"198.51.100.1:7443", "0.0.0.0:7443", "198.51.100.1"},
		{"203.0.113.9:443", "0.0.0.0:7443", none},
		{"203.0.113.9:443", "198.51.100.1:7443", "198.51.100.1"},
	} {
		if got, _ := findLocalIP(t.Context(), own, tc.advertise, tc.listen); got.String() != tc.want {
			t.Errorf("--advertise %q --listen %q: got %s, want %s", tc.advertise, tc.listen, got, tc.want)
		}
	}
}

func TestNodeIPIsAdvertisedByDefault(t *testing.T) {
	t.Parallel()
	for listen, want := range map[string]string{
		"0.0.0.0:7443":   "198.51.100.1:7443",
		":7443":          "198.51.100.1:7443",
		"127.0.0.1:7443": "",
		"0.0.0.0:0":      "",
	} {
		if got := advertiseAddressForIP(netip.MustParseAddr("198.51.100.1"), listen); got != want {
			t.Errorf("--listen %s: got %q, want %q", listen, got, want)
		}
	}
}
