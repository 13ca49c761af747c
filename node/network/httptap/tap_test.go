package httptap

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

const testPods = "127.77.0.0/16"

var web = types.NamespacedName{Namespace: "shop", Name: "web"}

// release is a Tap for a Service with one Pod, and a client's connection to that Pod.
type release struct {
	*Tap
	t        testing.TB
	now      time.Time
	pod      netip.AddrPort
	client   netip.AddrPort
	position uint32
	replaced int
}

func newRelease(t testing.TB) *release {
	r := &release{Tap: New(slog.New(slog.DiscardHandler)), t: t, now: time.Now()}
	r.client = netip.MustParseAddrPort("203.0.113.1:4000")
	r.position = 1<<32 - 30 // it wraps around
	r.replace("127.77.0.2")
	return r
}

// replace replaces the Pod in one step.
func (r *release) replace(address string) {
	r.replaced++
	r.pod = netip.AddrPortFrom(netip.MustParseAddr(address), 8080)
	n := nodeproto.NewNetwork()
	n.Ranges.Pods = testPods
	n.Services[web] = &corev1.Service{}
	n.Slices[web] = map[string]*discoveryv1.EndpointSlice{"web": {Endpoints: []discoveryv1.Endpoint{{
		Addresses: []string{address},
		TargetRef: &corev1.ObjectReference{UID: types.UID(fmt.Sprint(r.replaced))},
	}}}}
	if err := r.Apply(r.t.Context(), n, nodeproto.NetworkChange{Full: true}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *release) segment(isToPod bool, text string) segment {
	s := segment{isToPod: isToPod, pod: r.pod, client: r.client, position: r.position, isClosing: text == ""}
	s.payload = []byte(strings.ReplaceAll(text, "|", "\r\n"))
	if !isToPod {
		r.position += uint32(len(s.payload))
	}
	return s
}

// play passes segments to the Tap. ">" is one to the Pod and "<" one from it; without text, it closes the connection.
// "|" ends a line. A duration advances the clock, and "missed" is a response that the Tap does not get.
func (r *release) play(steps ...string) {
	for _, step := range steps {
		if pause, err := time.ParseDuration(step); err == nil {
			r.now = r.now.Add(pause)
		} else if step == "missed" {
			r.position += 100
		} else {
			r.observe(r.segment(step[0] == '>', step[1:]), r.now)
		}
	}
}

// summary describes the report after a time.
func (r *release) summary(after time.Duration) string {
	for _, e := range r.report(r.now.Add(after)).Endpoints {
		if e.Failure != nil {
			return fmt.Sprint("fails with ", e.Failure.Status)
		}
	}
	return fine
}

const (
	fine = "does not fail"

	get    = ">GET / HTTP/1.1|Host: shop.test||"
	upload = ">GET / HTTP/1.1|Host: shop.test|Content-Length: 5||"
	ok     = "<HTTP/1.1 200 OK||"
	broken = "<HTTP/1.1 500 Internal Server Error||"
)

func TestP15ResponsesAreMatchedToTheirRequests(t *testing.T) {
	for name, tc := range map[string]struct {
		steps []string
		want  string
	}{
		"it works":                     {[]string{get, ok}, fine},
		"an error":                     {[]string{get, broken}, "fails with 500"},
		"it recovers":                  {[]string{get, broken, get, ok}, fine},
		"a request is seen twice":      {[]string{get, get, ok}, fine},
		"the status comes later":       {[]string{get, "<HTTP/1.1 ", "<500 Oops||"}, "fails with 500"},
		"the headers come later":       {[]string{get, "<HTTP/1.0 500 Oops|"}, "fails with 500"},
		"after an interim response":    {[]string{upload, "<HTTP/1.1 100 Continue||", broken}, "fails with 500"},
		"with an interim response":     {[]string{get, "<HTTP/1.1 103 Hints||" + broken[1:]}, "fails with 500"},
		"a WebSocket":                  {[]string{get, "<HTTP/1.1 101 Switching Protocols||"}, fine},
		"a body looks like an error":   {[]string{get, ok, broken}, fine},
		"unavailable":                  {[]string{get, "<HTTP/1.1 503 Busy||"}, "fails with 503"},
		"a maintenance page":           {[]string{get, "<HTTP/1.1 503 Busy|retry-after: 9||"}, fine},
		"perhaps a maintenance page":   {[]string{get, "<HTTP/1.1 503 Busy|"}, fine},
		"no response":                  {[]string{get}, "fails with 0"},
		"the Pod hangs up":             {[]string{get, "<"}, "fails with 502"},
		"the client gives up":          {[]string{get, "3s", ">"}, "fails with 0"},
		"the client leaves at once":    {[]string{get, ">"}, fine},
		"the client stalls its body":   {[]string{upload, "3s", ">"}, fine},
		"the client stalls its header": {[]string{">GET / HTTP/1.1|Host: shop.test|"}, fine},
		"a missed response, then FIN":  {[]string{get, "missed", "3s", ">"}, fine},
		"a missed response, then more": {[]string{get, "missed", get, ok}, fine},
		"a response that is not HTTP":  {[]string{get, "<HTTP is not spoken here|"}, fine},
		"a request that is not HTTP":   {[]string{">GET /|"}, fine},
		"another host":                 {[]string{">GET / HTTP/1.1|Host: new.test||", broken}, fine},
		"a probe": {
			[]string{">GET / HTTP/1.1|Host: shop.test|User-Agent: kube-probe/1.35||", broken}, fine,
		},
	} {
		for _, address := range []string{"127.77.0.2", "127.77.0.3"} { // a Compose service keeps its address
			r := newRelease(t)
			r.play(get, ok)
			r.replace(address)
			r.play(tc.steps...)
			if got := r.summary(5 * time.Second); got != tc.want {
				t.Errorf("%s, at %s: it %s, want: it %s", name, address, got, tc.want)
			}
		}
	}
}

func TestP15PodsAddressIsNoPartOfAURL(t *testing.T) {
	r := newRelease(t)
	r.play(">GET / HTTP/1.1|Host: 127.77.0.2:8080||", ok)
	r.replace("127.77.0.3")
	r.play(">GET / HTTP/1.1|Host: 127.77.0.3:8080||", broken)
	if got := r.summary(0); got != "fails with 500" {
		t.Errorf("it %s", got)
	}
}

func TestPendingRequestsAreBoundedAndExpire(t *testing.T) {
	r := newRelease(t)
	for port := range uint16(2 * maxPending) {
		r.client = netip.AddrPortFrom(r.client.Addr(), port)
		r.play(get)
	}
	p := r.pods[r.pod.Addr()]
	if len(p.pending) != maxPending {
		t.Errorf("%d requests are pending", len(p.pending))
	}
	if r.report(r.now.Add(pendingTimeout)); len(p.pending) > 0 {
		t.Errorf("after the timeout, %d requests are pending", len(p.pending))
	}
}

func TestP18RequestsOfAMutedPodDoNotSeemToHang(t *testing.T) {
	r := newRelease(t)
	r.play(get, ok)
	r.replace("127.77.0.3")
	reader, regular := &reader{tap: r.Tap}, r.client
	askOnce := func(port uint16) {
		r.client = netip.AddrPortFrom(regular.Addr(), port)
		reader.observe(r.segment(true, get[1:]), r.now)
		r.client = regular
	}
	askOnce(1)
	for range maxOutcomes {
		reader.observe(r.segment(true, get[1:]), r.now)
		reader.observe(r.segment(false, ok[1:]), r.now)
	}
	askOnce(2)
	if got := r.summary(time.Minute); got != fine || !reader.sampler.isMuted(r.pod.Addr()) {
		t.Errorf("it %s, and %v are muted", got, reader.sampler.muted)
	}
}

func TestRemovedServiceIsForgotten(t *testing.T) {
	r := newRelease(t)
	r.play(get, ok, get)
	n := nodeproto.NewNetwork()
	n.Ranges.Pods = testPods
	if err := r.Apply(t.Context(), n, nodeproto.NetworkChange{Full: true}); err != nil {
		t.Fatal(err)
	}
	if len(r.pods)+len(r.services) > 0 {
		t.Errorf("left: %v, %v", r.pods, r.services)
	}
}

// FuzzPackets passes two packets between the Pod and a client through the Tap.
func FuzzPackets(f *testing.F) {
	headers := "\x45" + strings.Repeat("\x00", 31) + "\x50" + strings.Repeat("\x00", 7)
	f.Add([]byte(headers+"GET / HTTP/1.1\r\n\r\n"), []byte(headers+"HTTP/1.1 100\n\nHTTP/1.1 500\n"))
	f.Add([]byte(headers[:39]), []byte("\x4f"+headers[1:]))
	f.Fuzz(func(t *testing.T, request, response []byte) {
		r := newRelease(t)
		for i, packet := range [][]byte{request, response} {
			if s, ok := parseSegment(packet, i == 0); ok {
				s.pod, s.client = r.pod, r.client
				r.observe(s, r.now)
			}
		}
		if got := r.summary(time.Hour); got != fine {
			t.Errorf("a Pod without a predecessor %s", got)
		}
	})
}
