// Package unixsock opens Unix sockets at paths of any length. The kernel accepts only short paths, and data directories
// may be deeply nested. On Linux, it also passes open files and credentials. Start at Listen.
package unixsock

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// maxPath is the kernel's limit for the path of a Unix socket.
const maxPath = 107

// Listen listens on a Unix socket that only its owner may open. The file stays when the listener is closed.
func Listen(path string) (*net.UnixListener, error) {
	short, done, err := shortenPath(path)
	if err != nil {
		return nil, err
	}
	defer done()
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
	if err != nil {
		return nil, err
	}
	listener.SetUnlinkOnClose(false) // it would use the short name, which is invalid by then
	return listener, os.Chmod(path, 0o600)
}

// Dial connects to a Unix socket.
func Dial(ctx context.Context, path string) (*net.UnixConn, error) {
	short, done, err := shortenPath(path)
	if err != nil {
		return nil, err
	}
	defer done()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", short)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UnixConn), nil
}

// shortenPath returns an equivalent of path that fits in maxPath. A long path is rewritten to go through an open
// descriptor of its directory; the result is then valid only until done is called.
func shortenPath(path string) (short string, done func(), err error) {
	if len(path) <= maxPath {
		return path, func() {}, nil
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(path)), func() { dir.Close() }, nil
}
