package unixsock

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// MaxFiles is how many file descriptors the kernel can pass in one message.
const MaxFiles = 250

// Peer returns the credentials of the process that has opened the other end of a connection.
func Peer(conn *net.UnixConn) (peer *syscall.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	controlErr := raw.Control(func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	return peer, errors.Join(controlErr, err)
}

// SendFiles sends file descriptors, attached to a one-byte message.
func SendFiles(conn *net.UnixConn, files []*os.File) error {
	var descriptors []int
	for _, f := range files {
		raw, err := f.SyscallConn() // not f.Fd, which would put the shared socket into blocking mode
		if err != nil {
			return err
		}
		if err := raw.Control(func(fd uintptr) { descriptors = append(descriptors, int(fd)) }); err != nil {
			return err
		}
	}
	_, _, err := conn.WriteMsgUnix([]byte{0}, syscall.UnixRights(descriptors...), nil)
	return err
}

// ReceiveFiles receives the file descriptors that SendFiles sent.
func ReceiveFiles(conn *net.UnixConn) (files []*os.File, err error) {
	oob := make([]byte, syscall.CmsgSpace(4*MaxFiles))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(oob[:n])
	if err != nil {
		return nil, err
	}
	for i := range messages {
		descriptors, err := syscall.ParseUnixRights(&messages[i])
		if err != nil {
			return files, err
		}
		for _, fd := range descriptors {
			syscall.CloseOnExec(fd)
			files = append(files, os.NewFile(uintptr(fd), "listener"))
		}
	}
	return files, nil
}
