package router

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// DropRawSockets gives up CAP_NET_RAW in all threads of this process. It fails in a binary that was built with cgo.
func DropRawSockets() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData // the capabilities 0 to 31, and 32 to 63
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	sets[0].Effective &^= 1 << unix.CAP_NET_RAW
	sets[0].Permitted &^= 1 << unix.CAP_NET_RAW
	sets[0].Inheritable &^= 1 << unix.CAP_NET_RAW
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET,
		uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
