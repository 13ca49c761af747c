//go:build integration

package httptap

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

func TestMain(m *testing.M) { testhost.Main(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inNetwork calls f in a new network namespace. Its loopback device shows each packet as sent and as received.
func inNetwork(t testing.TB, f func()) {
	testhost.InNetNS(t, testhost.NewNetNS(t), func() {
		lo, err := netlink.LinkByName("lo")
		must(t, err)
		must(t, netlink.LinkSetUp(lo))
		f()
	})
}

func newReader(t testing.TB, tap *Tap) *reader {
	r := &reader{tap: tap, cidr: netip.MustParsePrefix(testPods)}
	var err error
	r.socket, err = openSocket(filter(r.cidr, nil))
	must(t, err)
	t.Cleanup(r.socket.close)
	return r
}

// conversation is both ends of a connection.
type conversation struct {
	t              testing.TB
	client, server net.Conn
}

func connect(t testing.TB, address string) conversation {
	listener, err := net.Listen("tcp", address+":0")
	must(t, err)
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	server, err := listener.Accept()
	must(t, err)
	t.Cleanup(func() { client.Close(); server.Close() })
	return conversation{t, client, server}
}

// say sends segments as in release.play, and returns when they have arrived.
func (c conversation) say(steps ...string) {
	for _, step := range steps {
		from, to := c.client, c.server
		if step[0] == '<' {
			from, to = to, from
		}
		text := strings.ReplaceAll(step[1:], "|", "\r\n")
		_, err := io.WriteString(from, text)
		must(c.t, err)
		_, err = io.ReadFull(to, make([]byte, len(text)))
		must(c.t, err)
	}
}

func TestP12FilterPassesOnlyTheStartOfHTTPMessagesOfPods(t *testing.T) {
	inNetwork(t, func() {
		r := newReader(t, nil)
		must(t, r.socket.setFilter(filter(r.cidr, []netip.Addr{netip.MustParseAddr("127.77.0.9")})))
		connect(t, "127.78.0.2").say(get, ok) // not a Pod
		connect(t, "127.77.0.9").say(get, ok) // muted
		c := connect(t, "127.77.0.2")
		c.say(">POST /a", ">password=1", "<HTTP/1.1 ", "<500 Oops", "<a body", ">HTTP", "<GET /", ">x")
		must(t, c.server.(*net.TCPConn).CloseWrite())
		_, _ = io.Copy(io.Discard, c.client) // until the FIN has arrived

		var got []string
		_, err := r.socket.read(batchSize, func(s segment) {
			got = append(got, fmt.Sprintf("%v %v %v %s", s.pod.Addr(), s.isToPod, s.isClosing, s.payload))
		})
		must(t, err)
		want := []string{
			"127.77.0.2 true false POST /a",
			"127.77.0.2 false false HTTP/1.1 ",
			"127.77.0.2 false false 500 Oops",
			"127.77.0.2 false true ",
		}
		if got = slices.Compact(got); !slices.Equal(got, want) { // the kernel may send a FIN again
			t.Errorf("got %q", got)
		}
	})
}

func TestKernelAcceptsTheLargestFilter(t *testing.T) {
	inNetwork(t, func() {
		r := newReader(t, nil)
		must(t, r.socket.setFilter(filter(r.cidr, slices.Repeat([]netip.Addr{r.cidr.Addr()}, maxMuted))))
	})
}

// afterRollout returns a reader whose Tap has seen a Pod serve get, and a connection to that Pod's successor.
func afterRollout(t *testing.T) (*release, *reader, conversation) {
	rel := newRelease(t)
	r := newReader(t, rel.Tap)
	connect(t, "127.77.0.2").say(get, ok)
	must(t, r.readBatch(rel.now))
	rel.replace("127.77.0.3")
	return rel, r, connect(t, "127.77.0.3")
}

func TestP15BusyPodIsSampledEachSecond(t *testing.T) {
	inNetwork(t, func() {
		rel, r, c := afterRollout(t)
		for range maxOutcomes {
			c.say(get, "<HTTP/1.1 404 Not Found||") // a page that it has served could not fail it
		}
		must(t, r.readBatch(rel.now))
		c.say(get, broken)
		if _, err := r.socket.read(1, func(segment) { t.Error("a muted Pod's packet has passed") }); err != nil {
			t.Fatal(err)
		}

		must(t, r.readBatch(rel.now.Add(samplingPeriod)))
		c.say(get, broken)
		must(t, r.readBatch(rel.now.Add(samplingPeriod)))
		if got := rel.summary(samplingPeriod); got != "fails with 500" {
			t.Errorf("it %s", got)
		}
	})
}

func TestP18RequestWhoseResponseWasDroppedDoesNotSeemToHang(t *testing.T) {
	inNetwork(t, func() {
		rel, r, c := afterRollout(t)
		must(t, r.socket.control("shrink", func(fd int) error {
			return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 0)
		}))
		c.say(get)
		other := connect(t, "127.77.0.4")
		for range 20 {
			other.say(get, ok)
		}
		c.say(ok)
		must(t, r.readBatch(rel.now))
		if got := rel.summary(time.Minute); got != fine {
			t.Errorf("it %s", got)
		}
	})
}

// BenchmarkOverhead sends small requests over one connection, in turn with and without a Tap. That is the worst case,
// since the server does no work. One server is a Pod, and the other is some program on the host.
func BenchmarkOverhead(b *testing.B) {
	for name, address := range map[string]string{"Pod": "127.77.0.2", "host": "127.78.0.2"} {
		b.Run(name, func(b *testing.B) {
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			listener, err := net.Listen("tcp", address+":0")
			must(b, err)
			server.Listener.Close()
			server.Listener = listener
			server.Start()
			defer server.Close()
			requests := func() time.Duration {
				start := time.Now()
				for range 25_000 {
					response, err := server.Client().Get(server.URL)
					must(b, err)
					response.Body.Close()
				}
				return time.Since(start)
			}
			var with, without time.Duration
			for range 5 * b.N {
				without += requests()
				stop := newRelease(b).start(b.Context(), &namespace{})
				with += requests()
				stop()
			}
			b.ReportMetric(with.Seconds()/without.Seconds(), "x-without")
		})
	}
}
