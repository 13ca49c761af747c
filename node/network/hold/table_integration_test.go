//go:build integration

package hold

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// heldPort is port 80 of a network namespace of its own, where a process listens.
type heldPort struct {
	t  *testing.T
	in func(func())
}

func newHeldPort(t *testing.T) heldPort {
	ns := testhost.NewNetNS(t)
	p := heldPort{t: t, in: func(do func()) { testhost.InNetNS(t, ns, do) }}
	p.in(func() {
		if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}); err != nil {
			t.Fatal(err)
		}
		listener, err := net.Listen("tcp", ":80")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
	})
	p.hold()
	return p
}

func (p heldPort) hold() {
	d := newDestinations()
	d.nodePorts[80], d.clients = true, netip.MustParsePrefix("10.0.0.0/24")
	p.in(func() {
		if err := (&table{name: TableName("test")}).write(p.t.Context(), d); err != nil {
			p.t.Error(err)
		}
	})
}

func (p heldPort) connect(address string, timeout time.Duration) (err error) {
	p.in(func() {
		var conn net.Conn
		if conn, err = net.DialTimeout("tcp", address, timeout); err == nil {
			conn.Close()
		}
	})
	return err
}

func TestHoldOutlivesItsAgentOnlyForALease(t *testing.T) {
	t.Parallel()
	began := time.Now()
	p := newHeldPort(t)
	for _, address := range []string{"127.0.0.1:80", "[::1]:80"} {
		var timeout net.Error
		if err := p.connect(address, time.Second); !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Fatalf("the connection to %s is not held: %v", address, err)
		}
	}
	for p.connect("127.0.0.1:80", time.Second) != nil {
		if time.Since(began) > 2*lease {
			t.Fatal("new connections are still held")
		}
	}
}

func TestConnectionIsHeldOnlyAsLongAsARequest(t *testing.T) {
	t.Parallel()
	p := newHeldPort(t)
	began, done := time.Now(), make(chan error)
	go func() { done <- p.connect("127.0.0.1:80", 2*ingress.MaxHold) }()
	for renew := time.Tick(renewAfter); ; {
		select {
		case <-renew:
			p.hold()
		case err := <-done:
			if took := time.Since(began); err != nil || took < ingress.MaxHold {
				t.Errorf("connected after %s with the error %v", took, err)
			}
			return
		}
	}
}
