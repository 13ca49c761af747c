package networks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/node/network/ambassador"
)

// addressBookFile, in the data directory, keeps the addressBook for the next agent.
const addressBookFile = "docker-addresses.json"

// unnoticedFor is how long an ambassador may have another address before somebody may have reloaded a proxy.
const unnoticedFor = 10 * time.Second

// addressEntry is the address under which the other containers on a network know a service.
type addressEntry struct {
	ambassador.Key
	Names      []string   `json:"names"`
	Project    string     `json:"project"`
	Address    netip.Addr `json:"address,omitzero"`    // zero if only a stopped container of Compose had it
	Holder     string     `json:"holder"`              // the ID of the container that had it last
	ReleasedAt time.Time  `json:"releasedAt,omitzero"` // since when no service wants it

	ComposeRuns bool `json:"composeRuns,omitempty"` // Holder is a running container of Compose, and no service wants it

	ChangedAt time.Time `json:"changedAt,omitzero"`
	Stale     []string  `json:"stale,omitempty"` // the containers that ran at ChangedAt, until that no longer matters
}

// addressBook remembers the addresses of services on Docker's networks, because a proxy may look a name up only once.
type addressBook struct {
	path    string
	cluster string
	log     *slog.Logger
	entries []*addressEntry
	saved   []byte
}

func loadAddressBook(path, cluster string, log *slog.Logger) *addressBook {
	b := &addressBook{path: path, cluster: cluster, log: log}
	if err := atomicfile.ReadJSON(path, &b.entries); err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the addresses of services on Docker's networks", "err", err)
		b.entries = nil
	}
	b.saved, _ = json.Marshal(b.entries) // they hold nothing that cannot be encoded
	return b
}

// save writes the entries if they have changed. After a failure, the next call tries again.
func (b *addressBook) save() {
	text, _ := json.Marshal(b.entries)
	if bytes.Equal(text, b.saved) {
		return
	}
	if err := atomicfile.WriteJSON(b.path, b.entries); err != nil {
		b.log.Warn("cannot save the addresses of services on Docker's networks", "err", err)
		return
	}
	b.saved = text
}

// find returns a new entry that is not in the book if there is none.
func (b *addressBook) find(key ambassador.Key) *addressEntry {
	if i := slices.IndexFunc(b.entries, func(e *addressEntry) bool { return e.Key == key }); i >= 0 {
		return b.entries[i]
	}
	return &addressEntry{Key: key}
}

// open returns the entry of a service that joins a network. A new service inherits that of the container that Compose
// ran, and a renamed one that of its predecessor.
func (b *addressBook) open(key ambassador.Key, project string, names []string) *addressEntry {
	isOwn := func(e *addressEntry) bool { return e.Key == key }
	isOfCompose := func(e *addressEntry) bool { return e.isOf(key.Network, project, key.Service) }
	isPredecessor := func(e *addressEntry) bool {
		hasName := func(name string) bool { return slices.Contains(e.Names, name) }
		return e.Network == key.Network && !e.ReleasedAt.IsZero() && slices.ContainsFunc(names, hasName)
	}
	entry := b.firstOrNew(isOwn, isOfCompose, isPredecessor)
	entry.Key, entry.Project, entry.Names = key, project, names
	entry.ReleasedAt, entry.ComposeRuns = time.Time{}, false
	return entry
}

// firstOrNew returns the entry that passes the earliest test. If there is none, it adds an empty one.
func (b *addressBook) firstOrNew(tests ...func(*addressEntry) bool) *addressEntry {
	for _, passes := range tests {
		if i := slices.IndexFunc(b.entries, passes); i >= 0 {
			return b.entries[i]
		}
	}
	entry := &addressEntry{}
	b.entries = append(b.entries, entry)
	return entry
}

func (e *addressEntry) isOf(network, project, service string) bool {
	return e.Network == network && e.Project == project && e.Service == service
}

// release marks the entries that no service wants, and drops them once no container can know their addresses. Until
// then, a revert gets them back.
func (b *addressBook) release(in *syncInputs, now time.Time) {
	b.entries = slices.DeleteFunc(b.entries, func(e *addressEntry) bool {
		switch {
		case in.specs[e.Key].Joins || e.ComposeRuns:
			return false
		case e.Holder == "":
			return true
		case e.ReleasedAt.IsZero():
			e.ReleasedAt = now
			return false // its successor has yet to ask for it
		}
		on, isInspected := in.networks[e.Network]
		return isInspected && len(on.neighborsBefore(b.cluster, e.ReleasedAt)) == 0
	})
}

// choose returns the address that a new ambassador should get, or zero for any. It avoids those of other services.
func (b *addressBook) choose(entry *addressEntry, on *dockerNetwork) netip.Addr {
	if on.isFree(entry.Address) {
		return entry.Address
	}
	hasSkipped := false
	for address := on.subnet.Addr().Next(); on.subnet.Contains(address); address = address.Next() {
		isReserved := slices.ContainsFunc(b.entries, func(e *addressEntry) bool {
			return e.Network == entry.Network && e.Address == address && e.ReleasedAt.IsZero()
		})
		switch {
		case !on.isFree(address):
		case isReserved:
			hasSkipped = true
		case hasSkipped:
			return address
		default:
			return netip.Addr{}
		}
	}
	return netip.Addr{}
}

// lostAt returns the latest time at which a service may have had its address, now that current has another one.
func (e *addressEntry) lostAt(current *endpoint, now time.Time) time.Time {
	if current.id == e.Holder && !current.finished.IsZero() {
		return current.finished
	}
	return now
}

// shouldReturn reports whether a running ambassador should be replaced to get the service's address back. That must
// help a container, and must not cut off one that has started since.
func (b *addressBook) shouldReturn(e *addressEntry, on *dockerNetwork, current *endpoint, now time.Time) bool {
	if e.Address == current.address.Addr() || !on.isFree(e.Address) {
		return false
	}
	isNewer := func(other endpoint) bool { return !other.isHelperOf(b.cluster) && other.started.After(current.started) }
	return len(on.neighborsBefore(b.cluster, e.lostAt(current, now))) > 0 && on.find(isNewer) == nil
}

// record notes the address that a service has now. If that is a new one, it notes who may know the old one.
func (b *addressBook) record(e *addressEntry, on *dockerNetwork, current *endpoint, now time.Time) {
	if e.Holder != "" && e.Address != current.address.Addr() {
		e.ChangedAt = e.lostAt(current, now)
		e.Stale = on.neighborsBefore(b.cluster, e.ChangedAt)
	}
	e.Address, e.Holder = current.address.Addr(), current.id
}

// staleWarning says which containers may still use an old address, or returns "". That ends when all of them have
// restarted, or when one of them is among the clients of the new address: most never use the service. If one of them
// looks like a proxy, only that one counts as a client.
func (b *addressBook) staleWarning(e *addressEntry, on *dockerNetwork, clients []netip.Addr) string {
	remaining := on.neighborsBefore(b.cluster, e.ChangedAt)
	isStaleProxy := func(other endpoint) bool { return other.servesWeb && slices.Contains(remaining, other.name) }
	awaitsProxy := on.find(isStaleProxy) != nil
	isClient := func(other endpoint) bool {
		counts := slices.Contains(e.Stale, other.name) && (other.servesWeb || !awaitsProxy)
		return counts && slices.Contains(clients, other.address.Addr())
	}
	if len(e.Stale) == 0 || len(remaining) == 0 || on.find(isClient) != nil {
		e.ChangedAt, e.Stale = time.Time{}, nil
		return ""
	}
	const text = "has the new address %s on the Docker network %s, but %s may still use the old one: " +
		"restart them, or reload the proxy and request a page of this service"
	return fmt.Sprintf(text, e.Address, e.Network, display.FirstFew(remaining))
}
