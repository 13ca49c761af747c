package dns

import (
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/miekg/dns"
)

const (
	// ttl is how many seconds clients may cache the cluster's names, or their absence. A client may use a removed
	// endpoint for that long.
	ttl = 5
	// srvWeight is the same for all records, so that clients choose evenly.
	srvWeight = 100
	// Timers of the zone's SOA record, in seconds. They are not used, since the zone is never transferred.
	soaRefresh = 7200
	soaRetry   = 1800
	soaExpire  = 86400
)

// answer is the table's answer to a question. If alias is set, the records lead to that name, which the table does not
// hold: upstream nameservers must be asked for it.
type answer struct {
	records    []dns.RR
	additional []dns.RR
	authority  []dns.RR
	rcode      int
	alias      string
}

// maxAliases bounds a chain of ExternalName Services, which may be a loop.
const maxAliases = 8

// answer answers a question about a name that the table holds. Names in the answer have the question's letter case.
func (t *table) answer(q dns.Question) answer {
	var a answer
	asked := q.Name
	for range maxAliases {
		name := dns.CanonicalName(asked)
		if !t.holds(name) {
			a.alias = name
			return a
		}
		f := t.find(name)
		a.records = append(a.records, f.records(asked, q.Qtype)...)
		if f.alias == "" || q.Qtype == dns.TypeCNAME {
			a.additional = f.glue(asked, q.Qtype)
			if !f.exists {
				a.rcode = dns.RcodeNameError
			}
			if !f.exists || len(a.records) == 0 {
				a.authority = []dns.RR{t.soa(name)}
			}
			return a
		}
		asked = f.alias
	}
	return answer{rcode: dns.RcodeServerFailure}
}

// records returns a name's records of a type. An alias answers every question.
func (f found) records(name string, qtype uint16) (records []dns.RR) {
	switch {
	case f.alias != "":
		return []dns.RR{&dns.CNAME{Hdr: header(name, dns.TypeCNAME), Target: f.alias}}
	case qtype == dns.TypeA || qtype == dns.TypeAAAA:
		return addressRecords(name, qtype, f.addresses)
	case qtype == dns.TypeSRV:
		return f.srv(name)
	case qtype == dns.TypePTR:
		for _, target := range f.pointers {
			records = append(records, &dns.PTR{Hdr: header(name, dns.TypePTR), Ptr: target})
		}
	case qtype == dns.TypeTXT && f.text != "":
		records = append(records, &dns.TXT{Hdr: header(name, dns.TypeTXT), Txt: []string{f.text}})
	case qtype == dns.TypeSOA && dns.CanonicalName(name) == zone:
		records = append(records, newSOA(zone))
	}
	return records
}

// addressRecords returns the address records, rotated at random because clients use the first one.
func addressRecords(name string, qtype uint16, addresses []netip.Addr) (records []dns.RR) {
	for _, address := range addresses {
		switch {
		case qtype == dns.TypeA && address.Is4():
			records = append(records, &dns.A{Hdr: header(name, dns.TypeA), A: address.AsSlice()})
		case qtype == dns.TypeAAAA && address.Is6():
			records = append(records, &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: address.AsSlice()})
		}
	}
	if len(records) < 2 {
		return records
	}
	first := rand.IntN(len(records))
	return append(records[first:len(records):len(records)], records[:first]...)
}

// srv returns records that point to names below the Service's own. The Service's name follows the port's two labels.
func (f found) srv(name string) (records []dns.RR) {
	for _, p := range f.services {
		records = append(records, &dns.SRV{
			Hdr:    header(name, dns.TypeSRV),
			Weight: srvWeight,
			Port:   p.number,
			Target: below(p.host, serviceName(name)),
		})
	}
	return records
}

func serviceName(name string) string { return dns.CanonicalName(name[dns.Split(name)[2]:]) }

// glue returns the addresses of the names that SRV records point to.
func (f found) glue(name string, qtype uint16) (records []dns.RR) {
	if qtype != dns.TypeSRV {
		return nil
	}
	var hosts []string
	for _, p := range f.services {
		if slices.Contains(hosts, p.host) {
			continue
		}
		hosts = append(hosts, p.host)
		addresses := f.of.hosts[p.host]
		if p.host == "" {
			addresses = f.of.addresses
		}
		records = append(records, addressRecords(below(p.host, serviceName(name)), dns.TypeA, addresses)...)
	}
	return records
}

func header(name string, rrtype uint16) dns.RR_Header {
	return dns.RR_Header{
		Name:   name,
		Rrtype: rrtype,
		Class:  dns.ClassINET,
		Ttl:    ttl,
	}
}

// soa returns the SOA record that goes with a missing name. Its minimum says how long clients may cache the absence.
func (t *table) soa(name string) dns.RR {
	if own, ok := t.rangeOf(name); ok {
		return newSOA(reverseZone(own))
	}
	if dns.IsSubDomain(zone, name) {
		return newSOA(zone)
	}
	return newSOA(name) // a Service's address is a zone of its own, since the addresses around it are not the cluster's
}

// reverseZone returns the smallest zone with all reverse names of a range.
func reverseZone(own netip.Prefix) string {
	name, err := dns.ReverseAddr(own.Addr().String())
	if err != nil {
		panic("dns: a range has no reverse name: " + err.Error()) // netip always prints valid addresses
	}
	const bitsPerLabel = 8
	return name[dns.Split(name)[(own.Addr().BitLen()-own.Bits()+bitsPerLabel-1)/bitsPerLabel]:]
}

func newSOA(name string) dns.RR {
	return &dns.SOA{
		Hdr:     header(name, dns.TypeSOA),
		Ns:      "ns.dns." + zone,
		Mbox:    "hostmaster." + zone,
		Serial:  1,
		Refresh: soaRefresh,
		Retry:   soaRetry,
		Expire:  soaExpire,
		Minttl:  ttl,
	}
}
