package dns

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/unixsock"
)

// handoverTimeout bounds how long the fallback server may take to hand over. It may have to start first.
const handoverTimeout = 10 * time.Second

// handoverSocket returns the socket of a cluster's fallback server. An agent connects to it when it starts, and sends
// one byte when it knows the names. The response has the DNS sockets. An abstract socket is found without the data
// directory, and leaves nothing behind.
func handoverSocket(cluster string) string { return "@" + fallbackName + "-" + cluster }

// dialTrusted returns a connection to a process of this user and its ID, or nil. Anybody can use an abstract socket.
func dialTrusted(ctx context.Context, socket string) (_ *net.UnixConn, pid int) {
	conn, err := unixsock.Dial(ctx, socket)
	if err != nil {
		return nil, 0
	}
	pid, ok := trustedPeer(conn)
	if !ok {
		conn.Close()
		return nil, 0
	}
	return conn, pid
}

func trustedPeer(conn *net.UnixConn) (pid int, ok bool) {
	peer, err := unixsock.Peer(conn)
	if err != nil {
		return 0, false
	}
	return int(peer.Pid), int(peer.Uid) == os.Geteuid()
}

// awaitRequest reports whether an agent asks for the sockets.
func awaitRequest(ctx context.Context, conn *net.UnixConn) bool {
	if _, ok := trustedPeer(conn); !ok {
		return false
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_, err := conn.Read(make([]byte, 1))
	return err == nil
}

// handOver sends the sockets to the successor.
func handOver(successor *net.UnixConn, l *listener) error {
	files, err := dupSockets(l.udp, l.tcp)
	defer closeFiles(files)
	if err != nil {
		return err
	}
	l.isShared.Store(true)
	return unixsock.SendFiles(successor, files)
}

// takeOver returns the sockets of the fallback server, or nil if that is gone.
func takeOver(fallback *net.UnixConn) *listener {
	_ = fallback.SetDeadline(time.Now().Add(handoverTimeout)) // if this fails, so does the I/O below
	if _, err := io.WriteString(fallback, "?"); err != nil {
		return nil
	}
	files, err := unixsock.ReceiveFiles(fallback)
	defer closeFiles(files)
	if err != nil || len(files) != 2 {
		return nil
	}
	l, _ := listenerFromFiles(files[0], files[1]) // the caller opens new sockets instead
	return l
}

// StopFallback stops a cluster's fallback server, if there is one. No agent of the cluster may be running.
func StopFallback(ctx context.Context, cluster string) error {
	conn, _ := dialTrusted(ctx, handoverSocket(cluster))
	if conn == nil {
		return nil
	}
	defer conn.Close()
	if l := takeOver(conn); l != nil {
		l.close()
	}
	if _, err := io.Copy(io.Discard, conn); os.IsTimeout(err) {
		return fmt.Errorf("the process %s does not respond: kill it", fallbackName)
	}
	return nil
}
