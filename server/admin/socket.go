package admin

import (
	"context"
	"net"
	"os"

	"github.com/mainstay-cluster/mainstay/internal/unixsock"
)

// socketFile is the Unix socket for administration, in the data directory. It is not reachable over the network.
const socketFile = "admin.sock"

// peerKey is the context key for the uid of the client process.
type peerKey struct{}

// withPeer adds the uid of the connection's other end to ctx.
func withPeer(ctx context.Context, conn net.Conn) context.Context {
	peer, err := unixsock.Peer(conn.(*net.UnixConn))
	if err != nil {
		return ctx
	}
	return context.WithValue(ctx, peerKey{}, peer.Uid)
}

// mayAdminister reports whether the request comes from root or from the server's own user. The socket's file mode
// enforces the same rule, but somebody could change the mode.
func mayAdminister(ctx context.Context) bool {
	uid, ok := ctx.Value(peerKey{}).(uint32)
	return ok && (uid == 0 || int(uid) == os.Geteuid())
}
