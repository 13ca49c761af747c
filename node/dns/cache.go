package dns

import (
	"container/list"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// cacheEntries and cacheBytes bound the cache. An answer has a few hundred bytes, so cacheEntries is usually
	// reached first.
	cacheEntries = 10_000
	cacheBytes   = 4 << 20
	// maxTTL bounds how long a wrong answer is used after its owner has corrected it.
	maxTTL = 5 * time.Minute
	// maxNegativeTTL bounds how long the absence of a name is cached. RFC 2308 allows hours, which is too long for a
	// name that has just been created.
	maxNegativeTTL = 30 * time.Second
)

// question is sent to upstream nameservers. It is also the cache's key.
type question struct {
	name      string // in lower case
	qtype     uint16
	dnssec    bool // the client wants DNSSEC records
	unchecked bool // the client accepts answers with unchecked signatures
}

// cache keeps answers of upstream nameservers for their TTL. When it is full, it drops the least recently used ones.
type cache struct {
	mu      sync.Mutex
	entries map[question]*list.Element // guarded by mu
	order   *list.List                 // of *entry, most recently used first; guarded by mu
	bytes   int                        // total size of all messages; guarded by mu
}

type entry struct {
	question question
	wire     []byte
	stored   time.Time
	expires  time.Time
}

func newCache() *cache { return &cache{entries: map[question]*list.Element{}, order: list.New()} }

// get returns a copy of a message with its remaining TTLs, or nil if there is none.
func (c *cache) get(q question, now time.Time) *dns.Msg {
	e := c.lookUp(q, now)
	if e == nil {
		return nil
	}
	m := new(dns.Msg)
	if err := m.Unpack(e.wire); err != nil {
		panic("dns: a message that was packed cannot be unpacked: " + err.Error())
	}
	age := uint32(now.Sub(e.stored) / time.Second)
	for _, rr := range recordsOf(m) {
		h := rr.Header()
		h.Ttl -= min(h.Ttl, age)
	}
	return m
}

func (c *cache) lookUp(q question, now time.Time) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.entries[q]
	if at == nil {
		return nil
	}
	if !now.Before(at.Value.(*entry).expires) {
		c.drop(at)
		return nil
	}
	c.order.MoveToFront(at)
	return at.Value.(*entry)
}

// put stores a message if it may be cached.
func (c *cache) put(q question, m *dns.Msg, now time.Time) {
	keep := lifetime(m)
	if keep <= 0 {
		return
	}
	wire, err := m.Pack()
	if err != nil {
		return // sending it to the client will fail too, and is logged there
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.entries[q]; old != nil {
		c.drop(old)
	}
	c.entries[q] = c.order.PushFront(&entry{
		question: q,
		wire:     wire,
		stored:   now,
		expires:  now.Add(keep),
	})
	c.bytes += len(wire)
	for c.order.Len() > cacheEntries || c.bytes > cacheBytes {
		c.drop(c.order.Back())
	}
}

// drop removes an entry. The caller holds mu.
func (c *cache) drop(at *list.Element) {
	e := c.order.Remove(at).(*entry)
	delete(c.entries, e.question)
	c.bytes -= len(e.wire)
}

// lifetime returns how long an answer may be cached. It is 0 for a truncated answer, an error, and the absence of a
// name without an SOA record (RFC 2308).
func lifetime(m *dns.Msg) time.Duration {
	if m.Truncated || m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError {
		return 0
	}
	keep := maxTTL
	most := maxTTL
	absent := m.Rcode == dns.RcodeNameError || len(m.Answer) == 0
	for _, rr := range recordsOf(m) {
		keep = min(keep, time.Duration(rr.Header().Ttl)*time.Second)
		if soa, ok := rr.(*dns.SOA); ok && absent {
			keep = min(keep, time.Duration(soa.Minttl)*time.Second)
			most = maxNegativeTTL
			absent = false
		}
	}
	if absent {
		return 0
	}
	return min(keep, most)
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
