// Package nft checks nftables tables and changes their elements without the nft command. That command reads every
// element of a table before it lists a single chain, and is slow to parse many changes. The package does not interpret
// rules. Start at RulesFingerprint, ElementsDigest, UpdateElements and Watch. Open and Remove do use the command.
//
// Writing uses github.com/google/nftables, but reading is implemented here: that library decodes everything, needs a
// request for each chain, and does not notice that a change has interrupted a dump. CPU time and allocated memory on
// two cores, Linux 6.18:
//
//	                                here               google/nftables
//	digest of 50 000 elements       19 ms, 0.8 MB      300 ms, 69 MB
//	fingerprint of 100 chains       0.5 ms, 0.1 MB     19 ms, 1.5 MB
//
// The benchmarks of this package reproduce these figures: go test -bench . ./node/network/nft
package nft

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// genmsgBytes is the size of the header before a message's attributes. It contains a counter of changes to all
	// tables, so it must not be part of a fingerprint.
	genmsgBytes = 4
	// maxDumpAttempts bounds how often a dump is attempted. A concurrent change to any table interrupts a dump.
	maxDumpAttempts = 5
)

// RulesFingerprint returns a fingerprint of a table's rules. It changes whenever somebody edits a rule. A missing
// or dormant table has the same fingerprint as an empty one.
func RulesFingerprint(table string) (string, error) {
	all, err := activeRules(table)
	hash := sha256.New()
	for _, m := range all {
		hash.Write(m[genmsgBytes:])
	}
	return hex.EncodeToString(hash.Sum(nil)), err
}

// IsEmpty reports whether a fingerprint from RulesFingerprint is that of a table without rules.
func IsEmpty(fingerprint string) bool {
	empty := sha256.Sum256(nil)
	return fingerprint == hex.EncodeToString(empty[:])
}

// HasRules reports whether a table exists and has rules.
func HasRules(table string) (bool, error) {
	all, err := dumpRules(table)
	return len(all) > 0, err
}

// CountRules returns the number of rules in a table. A missing or dormant table has none.
func CountRules(table string) (int, error) {
	all, err := activeRules(table)
	return len(all), err
}

// activeRules is like dumpRules, but returns no rules if the table is dormant, because no packet reaches them. Adding
// the table again without flags wakes it up.
func activeRules(table string) ([][]byte, error) {
	tables, err := dump(table, unix.NFT_MSG_GETTABLE)
	if err != nil {
		return nil, fmt.Errorf("list nftables tables: %w", err)
	}
	if slices.ContainsFunc(tables, func(m []byte) bool { return tableOf(m) == table && isDormant(m) }) {
		return nil, nil
	}
	return dumpRules(table)
}

// isDormant reports whether a message about a table has the flag that disables all its chains.
func isDormant(message []byte) bool {
	for kind, flags := range attributes(message[genmsgBytes:]) {
		if kind == unix.NFTA_TABLE_FLAGS {
			return binary.BigEndian.Uint32(flags)&unix.NFT_TABLE_F_DORMANT != 0
		}
	}
	return false
}

func dumpRules(table string) ([][]byte, error) {
	all, err := dump(table, unix.NFT_MSG_GETRULE, nl.NewRtAttr(unix.NFTA_RULE_TABLE, nl.ZeroTerminated(table)))
	if err != nil {
		return nil, fmt.Errorf("list rules of nftables table %s: %w", table, err)
	}
	return all, nil
}

// Element is an entry of a map or set as the kernel stores it; see Field and Verdict. The Value is empty in sets.
type Element struct {
	Set, Key, Value string
	Verdict         bool // the value is a verdict
}

// ElementsDigest returns a digest of the elements of a map or set in a table. A missing map or set has the empty
// digest.
func ElementsDigest(table, set string) (digest Digest, err error) {
	err = visitElements(table, set, func(key, value []byte, _ bool) { digest.add(key, value) })
	return digest, err
}

// ListElements returns the elements of a map or set in a table. A missing map or set has none.
func ListElements(table, set string) (all []Element, err error) {
	err = visitElements(table, set, func(key, value []byte, verdict bool) {
		all = append(all, Element{set, string(key), string(value), verdict})
	})
	return all, err
}

func visitElements(table, set string, visit func(key, value []byte, verdict bool)) error {
	messages, err := dump(table, unix.NFT_MSG_GETSETELEM,
		nl.NewRtAttr(unix.NFTA_SET_ELEM_LIST_TABLE, nl.ZeroTerminated(table)),
		nl.NewRtAttr(unix.NFTA_SET_ELEM_LIST_SET, nl.ZeroTerminated(set)))
	if err != nil {
		return fmt.Errorf("list elements of %s in nftables table %s: %w", set, table, err)
	}
	for _, m := range messages {
		for kind, list := range attributes(m[genmsgBytes:]) {
			if kind != unix.NFTA_SET_ELEM_LIST_ELEMENTS {
				continue
			}
			for _, element := range attributes(list) {
				visit(parseElement(element))
			}
		}
	}
	return nil
}

// parseElement returns the key and the value of an encoded element.
func parseElement(element []byte) (key, value []byte, verdict bool) {
	for kind, data := range attributes(element) {
		switch kind {
		case unix.NFTA_SET_ELEM_KEY:
			key, _ = parseData(data)
		case unix.NFTA_SET_ELEM_DATA:
			value, verdict = parseData(data)
		}
	}
	return key, value, verdict
}

func parseData(data []byte) (value []byte, verdict bool) {
	for kind, value := range attributes(data) {
		if kind != unix.NFTA_DATA_VERDICT {
			return value, false
		}
		var code, chain []byte
		for kind, part := range attributes(value) {
			switch kind {
			case unix.NFTA_VERDICT_CODE:
				code = part
			case unix.NFTA_VERDICT_CHAIN:
				chain = bytes.TrimRight(part, "\x00")
			}
		}
		return append(slices.Clip(code), chain...), true
	}
	return nil, false
}

// attributes returns the netlink attributes of a message or of another attribute, with their types.
func attributes(raw []byte) iter.Seq2[uint16, []byte] {
	const flags = unix.NLA_F_NESTED | unix.NLA_F_NET_BYTEORDER
	return func(yield func(uint16, []byte) bool) {
		for len(raw) >= unix.SizeofNlAttr {
			size := int(binary.NativeEndian.Uint16(raw))
			kind := binary.NativeEndian.Uint16(raw[2:]) &^ flags
			if size < unix.SizeofNlAttr || size > len(raw) || !yield(kind, raw[unix.SizeofNlAttr:size]) {
				return
			}
			aligned := (size + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
			raw = raw[min(len(raw), aligned):]
		}
	}
}

// dump lists nftables objects. There are none if their table does not exist.
func dump(table string, kind int, filters ...*nl.RtAttr) ([][]byte, error) {
	_, family := familyOf(table)
	for attempt := 1; ; attempt++ {
		request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|kind, unix.NLM_F_DUMP)
		request.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: nl.NFNETLINK_V0})
		for _, attribute := range filters {
			request.AddData(attribute)
		}
		messages, err := execute(request)
		switch {
		case errors.Is(err, netlink.ErrDumpInterrupted) && attempt < maxDumpAttempts:
		case errors.Is(err, unix.ENOENT):
			return nil, nil
		default:
			return messages, err
		}
	}
}

func execute(request *nl.NetlinkRequest) ([][]byte, error) {
	socket, done, err := openSocket()
	if err != nil {
		return nil, err
	}
	defer done()
	request.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: {Socket: socket}}
	return request.Execute(unix.NETLINK_NETFILTER, 0)
}

// openSocket returns a socket and a function that closes it in the background. Closing can block for 0.2 s, because it
// waits for the kernel to free everything that was recently removed from any table.
func openSocket() (socket *nl.NetlinkSocket, done func(), err error) {
	if socket, err = nl.Subscribe(unix.NETLINK_NETFILTER); err != nil {
		return nil, nil, err
	}
	done = func() { go socket.Close() }
	err = errors.Join(socket.SetSendTimeout(&nl.SocketTimeoutTv), socket.SetReceiveTimeout(&nl.SocketTimeoutTv))
	if err != nil {
		done()
		return nil, nil, err
	}
	return socket, done, nil
}
