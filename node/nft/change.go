package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
)

const (
	// maxElements is how many elements go into one message. Its list may have 64 KiB, and an element with the name of a
	// chain has up to 130 bytes.
	maxElements = 500
	// These size a socket's buffers. Each has at least minBuffer bytes; every element adds sentBytes to the send
	// buffer, and every message adds answerBytes to the receive buffer.
	minBuffer   = 256 << 10
	sentBytes   = 256
	answerBytes = 1 << 10
	// answerWithin is a generous timeout for the kernel's answer.
	answerWithin = time.Minute
)

// Change removes elements from an IPv4 table and then adds others, all or nothing. To change an element's value, do
// both. The nft command is ten times slower for large changes, and for a single element spends most of its time
// starting up.
func Change(table string, gone, added []Element) error {
	if len(gone)+len(added) == 0 {
		return nil
	}
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(prepareFor(len(gone)+len(added))))
	if err == nil {
		defer func() { go conn.CloseLasting() }() // see open
		err = change(conn, table, gone, added)
	}
	if err != nil {
		return fmt.Errorf("change elements of nftables table %s: %w", table, err)
	}
	return nil
}

func change(conn *nftables.Conn, table string, gone, added []Element) error {
	in := &nftables.Table{Name: table, Family: nftables.TableFamilyIPv4}
	for set, elements := range inMessages(gone) {
		if err := conn.SetDeleteElements(&nftables.Set{Table: in, Name: set}, elements); err != nil {
			return err
		}
	}
	for set, elements := range inMessages(added) {
		if err := conn.SetAddElements(&nftables.Set{Table: in, Name: set}, elements); err != nil {
			return err
		}
	}
	return conn.Flush()
}

// prepareFor returns an option that sets a socket's buffer sizes and deadline for a transaction with this many
// elements.
func prepareFor(elements int) nftables.SockOption {
	return func(conn *netlink.Conn) error {
		return errors.Join(
			conn.SetWriteBuffer(minBuffer+elements*sentBytes),
			conn.SetReadBuffer(minBuffer+elements/maxElements*answerBytes),
			conn.SetDeadline(time.Now().Add(answerWithin)),
		)
	}
}

// inMessages returns the elements of each set in lists that fit into a message.
func inMessages(elements []Element) iter.Seq2[string, []nftables.SetElement] {
	return func(yield func(string, []nftables.SetElement) bool) {
		bySet := func(a, b Element) int { return strings.Compare(a.Set, b.Set) }
		sorted := slices.SortedStableFunc(slices.Values(elements), bySet)
		for len(sorted) > 0 {
			set := sorted[0].Set
			var list []nftables.SetElement
			for len(sorted) > 0 && sorted[0].Set == set && len(list) < maxElements {
				list = append(list, sorted[0].toLibrary())
				sorted = sorted[1:]
			}
			if !yield(set, list) {
				return
			}
		}
	}
}

func (e Element) toLibrary() nftables.SetElement {
	if !e.Verdict {
		return nftables.SetElement{Key: []byte(e.Key), Val: []byte(e.Value)}
	}
	return nftables.SetElement{Key: []byte(e.Key), VerdictData: &expr.Verdict{
		Kind:  expr.VerdictKind(int32(binary.BigEndian.Uint32([]byte(e.Value)))),
		Chain: e.Value[verdictBytes:],
	}}
}
