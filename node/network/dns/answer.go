package dns

import (
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/miekg/dns"
)

const (
	// ttl is how many seconds clients may cache positive and negative responses for the cluster's names. A client may
	// use a removed endpoint for that long.
	ttl = 5
	// srvWeight is the same for all records, so that clients choose evenly.
	srvWeight = 100
	// Timers of the zone's SOA record, in seconds. They are not used, since the zone is never transferred.
	soaRefresh = 7200
	soaRetry   = 1800
	soaExpire  = 86400
)

// answer is the table's result for a query. If alias is set, the records end in a CNAME to that name. The alias is not
// in the table, so upstream nameservers must resolve it.
type answer struct {
	records    []dns.RR
	additional []dns.RR
	authority  []dns.RR
	rcode      int
	alias      string
}

// maxAliases bounds a chain of ExternalName Services, which may contain a loop.
const maxAliases = 8

// resolve looks up a name for which the table is authoritative. Names in the answer preserve the case of the question.
func (t *table) resolve(q dns.Question) answer {
	var a answer
	qname := q.Name
	for range maxAliases {
		name := dns.CanonicalName(qname)
		if !t.isAuthoritative(name) {
			a.alias = name
			return a
		}
		result := t.find(name)
		a.records = append(a.records, result.records(qname, q.Qtype)...)
		if result.alias == "" || q.Qtype == dns.TypeCNAME {
			a.additional = result.glueRecords(qname, q.Qtype)
			if !result.exists {
				a.rcode = dns.RcodeNameError
			}
			if !result.exists || len(a.records) == 0 {
				a.authority = []dns.RR{t.soa(name)}
			}
			return a
		}
		qname = result.alias
	}
	return answer{rcode: dns.RcodeServerFailure}
}

// resolveOnNetworks is like resolve for a name on the networks of a client, which may be nil. See findOnNetworks.
func (t *table) resolveOnNetworks(client *member, q dns.Question) (a answer, ok bool) {
	if client == nil {
		return answer{}, false
	}
	name := dns.CanonicalName(q.Name)
	result, ok := t.findOnNetworks(client, name)
	if !ok {
		return answer{}, false
	}
	if !result.exists {
		a.rcode = dns.RcodeNameError
	}
	a.records = result.records(q.Name, q.Qtype) // without an SOA record, clients do not cache that a Pod is missing
	return a, true
}

// records returns a name's records of a type. An alias matches every query type.
func (r lookupResult) records(name string, qtype uint16) (records []dns.RR) {
	switch {
	case r.alias != "":
		return []dns.RR{&dns.CNAME{Hdr: header(name, dns.TypeCNAME), Target: r.alias}}
	case qtype == dns.TypeA || qtype == dns.TypeAAAA:
		return addressRecords(name, qtype, r.addresses)
	case qtype == dns.TypeSRV:
		return r.srvRecords(name)
	case qtype == dns.TypePTR:
		for _, target := range r.ptrTargets {
			records = append(records, &dns.PTR{Hdr: header(name, dns.TypePTR), Ptr: target})
		}
	case qtype == dns.TypeTXT && r.text != "":
		records = append(records, &dns.TXT{Hdr: header(name, dns.TypeTXT), Txt: []string{r.text}})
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

// srvRecords returns records that point to the Service's name or to its subdomains. name has the form
// _port._protocol.service.
func (r lookupResult) srvRecords(name string) (records []dns.RR) {
	for _, p := range r.srvPorts {
		records = append(records, &dns.SRV{
			Hdr:    header(name, dns.TypeSRV),
			Weight: srvWeight,
			Port:   p.number,
			Target: prependLabel(p.host, serviceName(name)),
		})
	}
	return records
}

func serviceName(name string) string { return dns.CanonicalName(name[dns.Split(name)[2]:]) }

// glueRecords returns the addresses of the names that SRV records point to.
func (r lookupResult) glueRecords(name string, qtype uint16) (records []dns.RR) {
	if qtype != dns.TypeSRV {
		return nil
	}
	var hosts []string
	for _, p := range r.srvPorts {
		if slices.Contains(hosts, p.host) {
			continue
		}
		hosts = append(hosts, p.host)
		addresses := r.service.hosts[p.host]
		if p.host == "" {
			addresses = r.service.addresses
		}
		records = append(records, addressRecords(prependLabel(p.host, serviceName(name)), dns.TypeA, addresses)...)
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

// soa returns the SOA record for a negative response. Its minimum field is the negative caching TTL.
func (t *table) soa(name string) dns.RR {
	if cidr, ok := t.rangeOf(name); ok {
		return newSOA(reverseZone(cidr))
	}
	if dns.IsSubDomain(zone, name) {
		return newSOA(zone)
	}
	return newSOA(name) // a Service's address is its own zone, since neighbouring addresses are not the cluster's
}

// reverseZone returns the smallest zone with all reverse names of a range.
func reverseZone(cidr netip.Prefix) string {
	name, err := dns.ReverseAddr(cidr.Addr().String())
	if err != nil {
		panic("dns: a range has no reverse name: " + err.Error()) // netip always prints valid addresses
	}
	const bitsPerLabel = 8
	return name[dns.Split(name)[(cidr.Addr().BitLen()-cidr.Bits()+bitsPerLabel-1)/bitsPerLabel]:]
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
