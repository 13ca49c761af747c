package nft

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

func TestDigestIgnoresOrder(t *testing.T) {
	a := Element{Key: "a", Value: "1"}
	b := Element{Key: "b", Value: "2"}
	var forward, backward Digest
	forward.Add(a)
	forward.Add(b)
	backward.Add(b)
	backward.Add(a)
	if forward != backward {
		t.Errorf("digests differ: %v and %v", forward, backward)
	}
	backward.Remove(a)
	backward.Add(Element{Key: "a1"})
	if forward == backward {
		t.Error("the digest does not separate keys from values")
	}
	forward.Remove(a)
	forward.Remove(b)
	if forward != (Digest{}) {
		t.Errorf("digest of an emptied set = %v, want zero", forward)
	}
}

func TestFieldPadsToRegisters(t *testing.T) {
	for raw, want := range map[string]string{"a": "a\x00\x00\x00", "abcd": "abcd", "abcde": "abcde\x00\x00\x00"} {
		if got := Field([]byte(raw)...); got != want {
			t.Errorf("Field(%q) = %q, want %q", raw, got, want)
		}
	}
}

func TestElementsAreBatchedBySet(t *testing.T) {
	elements := slices.Repeat([]Element{{Set: "b"}, {Set: "a"}, {Set: "a"}}, 300)
	var got []string
	for set, batch := range batchBySet(elements) {
		got = append(got, fmt.Sprint(set, ":", len(batch)))
	}
	if want := []string{"a:500", "a:100", "b:300"}; !slices.Equal(got, want) {
		t.Errorf("batches = %q, want %q", got, want)
	}
}

// event encodes a netlink event about a table.
func event(kind uint16, family byte, table string) []byte {
	name := nl.NewRtAttr(unix.NFTA_TABLE_NAME, nl.ZeroTerminated(table))
	body := append([]byte{family, 0, 0, 0}, name.Serialize()...)
	header := make([]byte, unix.SizeofNlMsghdr)
	binary.NativeEndian.PutUint32(header, uint32(len(header)+len(body)))
	binary.NativeEndian.PutUint16(header[4:], unix.NFNL_SUBSYS_NFTABLES<<8|kind)
	return append(header, body...)
}

func TestWatcherReportsDeletions(t *testing.T) {
	datagram := slices.Concat(
		event(unix.NFT_MSG_DELRULE, unix.NFPROTO_IPV4, "rules"),
		event(unix.NFT_MSG_NEWRULE, unix.NFPROTO_IPV4, "added"),
		event(unix.NFT_MSG_DELTABLE, unix.NFPROTO_IPV6, "ipv6"),
		event(unix.NFT_MSG_DELSETELEM, unix.NFPROTO_IPV4, "elements"),
		event(unix.NFT_MSG_DELTABLE, unix.NFPROTO_INET, "inet"),
	)
	var got []Deletion
	reportDeletions(datagram, func(d Deletion) { got = append(got, d) })
	want := []Deletion{{Table: "rules"}, {Table: "elements", ElementsOnly: true}, {Table: "inet"}}
	if !slices.Equal(got, want) {
		t.Errorf("deletions = %v, want %v", got, want)
	}
}
