package dns

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

// slowConn replaces the resolver's timeout, which is a few seconds, by hangTimeout.
type slowConn struct{ *net.UDPConn }

func (c slowConn) SetDeadline(time.Time) error {
	return c.UDPConn.SetDeadline(time.Now().Add(hangTimeout))
}

func TestGoResolver(t *testing.T) {
	port := testport.ReserveWithUDP(t)
	startServer(t, "127.77.31.0/24", exampleNetwork(), port, noServers(t))
	address := net.JoinHostPort("127.77.31.1", strconv.Itoa(int(port)))
	exchange(t, "udp", address, query("A", "web.shop.svc.cluster.local."))
	r := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
		if udp, ok := conn.(*net.UDPConn); ok {
			return slowConn{udp}, nil
		}
		return conn, err
	}}
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	expect := func(what string, got []string, err error, want ...string) {
		t.Helper()
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v %s", what, err, diff)
		}
	}
	hosts, err := r.LookupHost(ctx, "db.shop.svc.cluster.local.")
	expect("addresses", hosts, err, "10.244.0.5", "10.244.1.5", "10.244.1.7")
	names, err := r.LookupAddr(ctx, "10.96.0.1")
	expect("names", names, err, "kubernetes.default.svc.cluster.local.")
	texts, err := r.LookupTXT(ctx, "dns-version.cluster.local.")
	expect("schema", texts, err, schemaVersion)
	_, records, err := r.LookupSRV(ctx, "https", "tcp", "kubernetes.default.svc.cluster.local.")
	if diff := cmp.Diff([]*net.SRV{{
		Target: "kubernetes.default.svc.cluster.local.",
		Port:   443,
		Weight: srvWeight,
	}}, records); diff != "" || err != nil {
		t.Errorf("ports: %v %s", err, diff)
	}
	alias, err := r.LookupCNAME(ctx, "in.default.svc.cluster.local.")
	if err != nil || alias != "web.shop.svc.cluster.local." {
		t.Errorf("alias: %s (%v)", alias, err)
	}
	var absent *net.DNSError
	if _, err := r.LookupHost(ctx, "absent.shop.svc.cluster.local."); !errors.As(err, &absent) || !absent.IsNotFound {
		t.Errorf("an absent name: %v", err)
	}
}
