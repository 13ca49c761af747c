// Command witness is the program of the containers that the Compose tests compare. It serves its name, $WHO, on several
// ports, and reports what it sees of its container.
package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/miekg/dns"
)

var who = os.Getenv("WHO")

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGUSR1)
	if address := os.Getenv("DNS_ADDRESS"); address != "" {
		go func() { log.Fatal(dns.ListenAndServe(address+":53", "udp", dns.HandlerFunc(answer))) }()
	}
	http.HandleFunc("/who", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, who) })
	http.HandleFunc("/report", report)
	for _, port := range []string{os.Getenv("PORT"), os.Getenv("PORT2")} {
		if port != "" {
			go func() { log.Fatal(http.ListenAndServe(":"+port, nil)) }()
			go serveUDP(port)
		}
	}
	received := <-stop
	if file := os.Getenv("STOP_FILE"); file != "" {
		if err := os.WriteFile(file, []byte(received.String()), 0o644); err != nil {
			log.Fatal(err)
		}
	}
}

func serveUDP(port string) {
	conn, err := net.ListenPacket("udp", ":"+port)
	for err == nil {
		var from net.Addr
		if _, from, err = conn.ReadFrom(make([]byte, 1)); err == nil {
			_, _ = conn.WriteTo([]byte(who), from) // the client asks again
		}
	}
	log.Fatal(err)
}

// answer resolves two names to its own address, which no other server does.
func answer(w dns.ResponseWriter, query *dns.Msg) {
	response := new(dns.Msg).SetReply(query)
	response.RecursionAvailable = true
	switch q := query.Question[0]; {
	case q.Name != "intranet.example." && q.Name != "plex.tv.":
		response.Rcode = dns.RcodeNameError
	case q.Qtype == dns.TypeA:
		header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		response.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(os.Getenv("DNS_ADDRESS"))}}
	}
	_ = w.WriteMsg(response) // the client asks again
}
