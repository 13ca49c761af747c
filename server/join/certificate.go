package join

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state"
)

// lookupTimeout bounds the DNS look-up of a server's name.
const lookupTimeout = 2 * time.Second

// signNodeCertificate signs a node's certificate. The certificate contains the node's name and the request's source
// address, never values that the request claims. A loopback address is omitted, because local processes use that
// address to reach the server.
func (g *Gate) signNodeCertificate(
	ctx context.Context, id pki.Identity, request string, from netip.Addr,
) ([]byte, error) {
	id.Group = pki.GroupNodes
	id.Hosts = []string{pki.NodeHost(id.Name)}
	from = from.Unmap()
	if from.IsValid() && !from.IsLoopback() && !g.mayBeServer(ctx, from) {
		id.Hosts = append(id.Hosts, from.String())
	}
	certificate, err := g.CA.Sign([]byte(request), id)
	if errors.Is(err, pki.ErrInvalidCSR) {
		return nil, withStatus(http.StatusBadRequest, err)
	}
	return certificate, err
}

// mayBeServer reports whether a server may be reachable at addr. A node's certificate must never be valid for a
// server's address.
func (g *Gate) mayBeServer(ctx context.Context, addr netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for server := range state.List[*object.Server](g.Store.View(), "") {
		for _, hostPort := range []string{server.Spec.Address, server.Spec.Endpoint} {
			if hostPort != "" && mayResolveTo(ctx, hostPort, addr) {
				return true
			}
		}
	}
	return false
}

// mayResolveTo reports whether host:port may point to addr. If the name cannot be resolved, it may point anywhere.
func mayResolveTo(ctx context.Context, hostPort string, addr netip.Addr) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		return true
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap() == addr
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	return err != nil || slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap() == addr })
}
