package nft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Deletion reports that something in a table of the family ip or inet was deleted, by this or any other process. Making
// a table dormant counts, too.
type Deletion struct {
	Table        string // "" if the kernel has dropped events, so that any table may have changed
	ElementsOnly bool   // only elements of a set or map were deleted
}

// Watcher receives the kernel's events for nftables.
type Watcher struct{ socket *os.File }

// eventBytes is more than the kernel sends in one datagram.
const eventBytes = 64 << 10

// Watch subscribes to changes in the caller's network namespace. The caller must call Run.
func Watch() (*Watcher, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "nftables events")
	group := &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)}
	if err := unix.Bind(fd, group); err != nil {
		return nil, errors.Join(fmt.Errorf("subscribe to nftables events: %w", err), socket.Close())
	}
	return &Watcher{socket}, nil
}

// Run calls onDelete for each deletion until ctx is done, and then closes the Watcher. onDelete must not block.
func (w *Watcher) Run(ctx context.Context, onDelete func(Deletion)) error {
	defer w.socket.Close()
	defer context.AfterFunc(ctx, func() { _ = w.socket.Close() })() // interrupts Read
	buffer := make([]byte, eventBytes)
	for {
		n, err := w.socket.Read(buffer)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, unix.ENOBUFS):
			onDelete(Deletion{})
		case err != nil:
			return fmt.Errorf("read nftables events: %w", err)
		default:
			reportDeletions(buffer[:n], onDelete)
		}
	}
}

// reportDeletions calls onDelete for each deletion in a datagram.
func reportDeletions(datagram []byte, onDelete func(Deletion)) {
	messages, err := syscall.ParseNetlinkMessage(datagram)
	if err != nil {
		onDelete(Deletion{})
	}
	for _, m := range messages {
		if len(m.Data) < genmsgBytes || m.Data[0] != unix.NFPROTO_IPV4 && m.Data[0] != unix.NFPROTO_INET {
			continue
		}
		switch kind := m.Header.Type & 0xff; kind {
		case unix.NFT_MSG_DELTABLE, unix.NFT_MSG_DELCHAIN, unix.NFT_MSG_DELRULE, unix.NFT_MSG_DELSETELEM:
			onDelete(Deletion{Table: tableOf(m.Data), ElementsOnly: kind == unix.NFT_MSG_DELSETELEM})
		case unix.NFT_MSG_NEWTABLE:
			if isDormant(m.Data) {
				onDelete(Deletion{Table: tableOf(m.Data)})
			}
		}
	}
}

// tableOf returns the table that an event is about. The attribute has the same number in all kinds of events.
func tableOf(message []byte) string {
	for kind, value := range attributes(message[genmsgBytes:]) {
		if kind == unix.NFTA_TABLE_NAME {
			return string(bytes.TrimRight(value, "\x00"))
		}
	}
	return ""
}
