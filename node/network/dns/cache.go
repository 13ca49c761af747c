package dns

import (
	"container/list"
	"net/netip"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// cacheEntries and cacheBytes bound the cache. A response has a few hundred bytes, so cacheEntries is usually
	// reached first.
	cacheEntries = 10_000
	cacheBytes   = 4 << 20
	// maxTTL bounds how long a stale response is served after the record has changed upstream.
	maxTTL = 5 * time.Minute
	// maxNegativeTTL bounds how long the absence of a name is cached. RFC 2308 allows hours, which is too long for a
	// name that has just been created.
	maxNegativeTTL = 30 * time.Second
)

// question is a query for upstream nameservers. It is also the cache's key.
type question struct {
	name             string // in lower case
	qtype            uint16
	dnssec           bool // the client wants DNSSEC records
	checkingDisabled bool // the client accepts responses with unchecked signatures
	// nameservers are the client's own. If the first is zero, the host's are used.
	nameservers [maxServers]netip.Addr
}

// cache keeps upstream responses for their TTL. When it is full, it drops the least recently used ones.
type cache struct {
	mu      sync.Mutex
	entries map[question]*list.Element // guarded by mu
	order   *list.List                 // *cacheEntry values, most recently used first; guarded by mu
	bytes   int                        // total size of all messages; guarded by mu
}

type cacheEntry struct {
	question question
	wire     []byte
	stored   time.Time
	expires  time.Time
}

func newCache() *cache { return &cache{entries: map[question]*list.Element{}, order: list.New()} }

// get returns a copy of a message with its remaining TTLs, or nil if there is none.
func (c *cache) get(q question, now time.Time) *dns.Msg {
	e := c.lookup(q, now)
	if e == nil {
		return nil
	}
	m := new(dns.Msg)
	if err := m.Unpack(e.wire); err != nil {
		panic("dns: cannot unpack a cached message: " + err.Error())
	}
	age := uint32(now.Sub(e.stored) / time.Second)
	for _, rr := range recordsOf(m) {
		h := rr.Header()
		h.Ttl -= min(h.Ttl, age)
	}
	return m
}

func (c *cache) lookup(q question, now time.Time) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.entries[q]
	if element == nil {
		return nil
	}
	if !now.Before(element.Value.(*cacheEntry).expires) {
		c.evict(element)
		return nil
	}
	c.order.MoveToFront(element)
	return element.Value.(*cacheEntry)
}

// put stores a message if it may be cached.
func (c *cache) put(q question, m *dns.Msg, now time.Time) {
	ttl := cacheTTL(m)
	if ttl <= 0 {
		return
	}
	wire, err := m.Pack()
	if err != nil {
		return // sending it to the client will fail too, and is logged there
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.entries[q]; old != nil {
		c.evict(old)
	}
	c.entries[q] = c.order.PushFront(&cacheEntry{
		question: q,
		wire:     wire,
		stored:   now,
		expires:  now.Add(ttl),
	})
	c.bytes += len(wire)
	for c.order.Len() > cacheEntries || c.bytes > cacheBytes {
		c.evict(c.order.Back())
	}
}

// evict removes an entry. The caller holds mu.
func (c *cache) evict(element *list.Element) {
	e := c.order.Remove(element).(*cacheEntry)
	delete(c.entries, e.question)
	c.bytes -= len(e.wire)
}

// cacheTTL returns how long a response may be cached. It is 0 for a truncated response, an error, and a negative
// response without an SOA record (RFC 2308).
func cacheTTL(m *dns.Msg) time.Duration {
	if m.Truncated || m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError {
		return 0
	}
	ttl := maxTTL
	limit := maxTTL
	negative := m.Rcode == dns.RcodeNameError || len(m.Answer) == 0
	for _, rr := range recordsOf(m) {
		ttl = min(ttl, time.Duration(rr.Header().Ttl)*time.Second)
		if soa, ok := rr.(*dns.SOA); ok && negative {
			ttl = min(ttl, time.Duration(soa.Minttl)*time.Second)
			limit = maxNegativeTTL
			negative = false
		}
	}
	if negative {
		return 0
	}
	return min(ttl, limit)
}

// recordsOf returns all records with a TTL.
func recordsOf(m *dns.Msg) (all []dns.RR) {
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range section {
			if rr.Header().Rrtype != dns.TypeOPT {
				all = append(all, rr)
			}
		}
	}
	return all
}
