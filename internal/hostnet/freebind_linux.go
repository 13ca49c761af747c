package hostnet

import (
	"errors"
	"syscall"
)

// FreeBind is a net.ListenConfig.Control that lets a socket bind to an address which the host does not have yet.
func FreeBind(_, _ string, socket syscall.RawConn) (err error) {
	controlErr := socket.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_FREEBIND, 1)
	})
	return errors.Join(controlErr, err)
}
