package dnsprovider

import (
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

const tsigSecret = "c2VjcmV0IG9mIHRoZSB0ZXN0c2VjcmV0IG9mIHRoZSB0ZXN0"

// zone is the name server of example.com, on loopback. Every host has the address 127.0.0.1.
type zone struct {
	address string

	mu      sync.Mutex
	records map[string][]string // TXT records
}

// newZone starts a name server, and returns providers that ask no other.
func newZone(t *testing.T) (*zone, *providers) {
	var tcp net.Listener
	var udp net.PacketConn
	for udp == nil { // until a port is free for both
		tcp = testport.Listen(t)
		udp, _ = net.ListenPacket("udp", tcp.Addr().String())
	}
	z := &zone{address: tcp.Addr().String(), records: map[string][]string{}}
	for _, server := range []*dns.Server{{Listener: tcp}, {PacketConn: udp}} {
		started := make(chan struct{})
		server.Handler, server.TsigSecret = z, map[string]string{"key.": tsigSecret}
		server.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept }
		server.NotifyStartedFunc = func() { close(started) }
		go func() { _ = server.ActivateAndServe() }()
		<-started
		t.Cleanup(func() { _ = server.Shutdown() })
	}
	p := newProviders([]string{z.address})
	_, p.port, _ = net.SplitHostPort(z.address)
	return z, p
}

func (z *zone) set(name string, values ...string) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.records[name] = values
}

func (z *zone) get(name string) []string {
	z.mu.Lock()
	defer z.mu.Unlock()
	return slices.Clone(z.records[name])
}

func (z *zone) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	reply, name := new(dns.Msg).SetReply(q), q.Question[0].Name
	reply.Authoritative = true
	add := func(text string) { reply.Answer = append(reply.Answer, must(dns.NewRR(name+" 1 IN "+text))) }
	switch kind := q.Question[0].Qtype; {
	case q.Opcode == dns.OpcodeUpdate && (q.IsTsig() == nil || w.TsigStatus() != nil):
		reply.Rcode = dns.RcodeRefused
	case q.Opcode == dns.OpcodeUpdate:
		for _, rr := range q.Ns {
			if txt, ok := rr.(*dns.TXT); ok && rr.Header().Class == dns.ClassINET {
				z.set(txt.Hdr.Name, append(z.get(txt.Hdr.Name), txt.Txt...)...)
			} else if ok && rr.Header().Class == dns.ClassNONE {
				isRemoved := func(value string) bool { return slices.Contains(txt.Txt, value) }
				z.set(txt.Hdr.Name, slices.DeleteFunc(z.get(txt.Hdr.Name), isRemoved)...)
			} else {
				z.set(rr.Header().Name)
			}
		}
		reply.SetTsig("key.", dns.HmacSHA256, 300, time.Now().Unix())
	case kind == dns.TypeSOA && name == "example.com.":
		add("SOA ns.example.com. ops.example.com. 1 1 1 1 1")
	case kind == dns.TypeNS:
		add("NS ns.example.com.")
	case kind == dns.TypeA:
		add("A 127.0.0.1")
	case kind == dns.TypeTXT:
		for _, value := range z.get(name) {
			add(`TXT "` + value + `"`)
		}
	}
	_ = w.WriteMsg(reply)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
