package nft

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
)

const (
	// maxElements is how many elements go into one message. A message's element list is limited to 64 KiB, and an
	// element that names a chain takes up to 130 bytes.
	maxElements = 500
	// A socket's send buffer has minBuffer bytes, and bytesPerElement more for each element.
	minBuffer       = 256 << 10
	bytesPerElement = 256
)

// UpdateElements removes elements from an IPv4 table and then adds others, atomically. To change an element's value,
// remove it and add it. The nft command is ten times slower for large changes, and for a single element spends most of
// its time starting up.
func UpdateElements(table string, removed, added []Element) error {
	if len(removed)+len(added) == 0 {
		return nil
	}
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(sendBuffer(len(removed)+len(added))))
	if err == nil {
		defer func() { go conn.CloseLasting() }() // see openSocket
		err = sendChanges(conn, table, removed, added)
	}
	if err != nil {
		return fmt.Errorf("change elements of nftables table %s: %w", table, err)
	}
	return nil
}

func sendChanges(conn *nftables.Conn, table string, removed, added []Element) error {
	target := &nftables.Table{Name: table, Family: nftables.TableFamilyIPv4}
	for set, elements := range batchBySet(removed) {
		if err := conn.SetDeleteElements(&nftables.Set{Table: target, Name: set}, elements); err != nil {
			return err
		}
	}
	for set, elements := range batchBySet(added) {
		if err := conn.SetAddElements(&nftables.Set{Table: target, Name: set}, elements); err != nil {
			return err
		}
	}
	return conn.Flush()
}

// sendBuffer returns an option that makes a socket's send buffer large enough for a transaction with this many
// elements. The library would leave no room for the messages that begin and end the transaction.
//
// The socket needs no deadline: the kernel replies before the send returns, and only to report an error.
func sendBuffer(elements int) nftables.SockOption {
	return func(conn *netlink.Conn) error { return conn.SetWriteBuffer(minBuffer + elements*bytesPerElement) }
}

// batchBySet returns the elements of each set in lists that fit into a message.
func batchBySet(elements []Element) iter.Seq2[string, []nftables.SetElement] {
	return func(yield func(string, []nftables.SetElement) bool) {
		bySet := func(a, b Element) int { return strings.Compare(a.Set, b.Set) }
		sorted := slices.SortedStableFunc(slices.Values(elements), bySet)
		for len(sorted) > 0 {
			set := sorted[0].Set
			var list []nftables.SetElement
			for len(sorted) > 0 && sorted[0].Set == set && len(list) < maxElements {
				list = append(list, sorted[0].toSetElement())
				sorted = sorted[1:]
			}
			if !yield(set, list) {
				return
			}
		}
	}
}

func (e Element) toSetElement() nftables.SetElement {
	if !e.Verdict {
		return nftables.SetElement{Key: []byte(e.Key), Val: []byte(e.Value)}
	}
	return nftables.SetElement{Key: []byte(e.Key), VerdictData: &expr.Verdict{
		Kind:  expr.VerdictKind(int32(binary.BigEndian.Uint32([]byte(e.Value)))),
		Chain: e.Value[verdictBytes:],
	}}
}
