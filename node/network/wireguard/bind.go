package wireguard

import (
	"cmp"
	"reflect"

	"golang.zx2c4.com/wireguard/conn"
)

// dualStackBind is wireguard-go's standard Bind, with workarounds for two of its bugs:
//
//   - It reuses buffers for addresses, and truncates an IPv6 address in one that has held an IPv4 address
//     (WireGuard/wireguard-go#135). So each family sends through a Bind of its own, on the same sockets.
//   - It reports the port 0 if the kernel has no IPv6.
//
// The device never calls Open or Close at the same time as Send.
type dualStackBind struct {
	conn.Bind  // never opened; for the methods that need no socket
	ipv4, ipv6 conn.Bind
}

func newDualStackBind() *dualStackBind {
	closed := conn.NewStdNetBind()
	return &dualStackBind{Bind: closed, ipv4: closed, ipv6: closed}
}

// Open implements conn.Bind.
func (b *dualStackBind) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	ipv4, ipv6 := conn.NewStdNetBind(), new(conn.StdNetBind)
	receivers, actual, err := ipv4.Open(port)
	if err != nil {
		return nil, 0, err
	}
	reflect.ValueOf(ipv6).Elem().Set(reflect.ValueOf(ipv4).Elem()) // safe, since its lock and pools are still unused
	b.ipv4, b.ipv6 = ipv4, ipv6
	return receivers, cmp.Or(actual, port), nil
}

// Close implements conn.Bind.
func (b *dualStackBind) Close() error { return b.ipv4.Close() }

// SetMark implements conn.Bind.
func (b *dualStackBind) SetMark(mark uint32) error { return b.ipv4.SetMark(mark) }

// Send implements conn.Bind.
func (b *dualStackBind) Send(packets [][]byte, to conn.Endpoint) error {
	if to.DstIP().Is6() {
		return b.ipv6.Send(packets, to)
	}
	return b.ipv4.Send(packets, to)
}
