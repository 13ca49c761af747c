package relay

import (
	"log/slog"
	"net/netip"
	"sync"
	"time"
)

const (
	// maxOpen bounds the TCP connections, and also the UDP flows. Each takes one of the host's 28 000 ephemeral ports.
	maxOpen = 10_000
	// maxOpenPerClient keeps one client from locking out all others.
	maxOpenPerClient = maxOpen / 4
	// warningInterval is the minimum time between two warnings about a limit.
	warningInterval = time.Minute
	// subnetBits is the size of the network in which an IPv6 client can choose any address.
	subnetBits = 64
)

// translatedIPv4 holds the addresses that translators give to IPv4 clients (RFC 6052).
var translatedIPv4 = netip.MustParsePrefix("64:ff9b::/96")

// CountedAs returns the address under which limits count a client: for IPv6, the first one of its /64.
func CountedAs(client netip.Addr) netip.Addr {
	if !client.Is6() || translatedIPv4.Contains(client) {
		return client
	}
	return netip.PrefixFrom(client, subnetBits).Masked().Addr()
}

// quota bounds what clients have open. Safe for concurrent use.
type quota struct {
	what           string // in warnings
	log            *slog.Logger
	max, perClient int

	mu       sync.Mutex
	total    int                // guarded by mu
	byClient map[netip.Addr]int // guarded by mu
	warnedAt time.Time          // guarded by mu
}

func newQuota(what string, log *slog.Logger) *quota {
	return &quota{
		what:      what,
		log:       log,
		max:       maxOpen,
		perClient: maxOpenPerClient,
		byClient:  map[netip.Addr]int{},
	}
}

// acquire reports whether a client may open one more. If so, the caller must call release.
func (q *quota) acquire(client netip.Addr) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	key := CountedAs(client)
	hasItsShare := q.byClient[key] >= q.perClient && !client.IsLoopback() // all local processes have that address
	if q.total >= q.max || hasItsShare {
		q.warn(client)
		return false
	}
	q.total++
	q.byClient[key]++
	return true
}

// warn logs that a client is refused, unless it has done so lately. The caller holds mu.
func (q *quota) warn(client netip.Addr) {
	if time.Since(q.warnedAt) >= warningInterval {
		q.warnedAt = time.Now()
		q.log.Warn("refusing clients at the relay's limit", "of", q.what, "open", q.total, "client", client)
	}
}

func (q *quota) release(client netip.Addr) {
	q.mu.Lock()
	defer q.mu.Unlock()
	key := CountedAs(client)
	q.total--
	q.byClient[key]--
	if q.byClient[key] == 0 {
		delete(q.byClient, key)
	}
}

func (q *quota) inUse() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.total
}
