//go:build integration

package servicenat

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// inject sends a segment from a namespace.
func (w *lab) inject(ns netns.NsHandle, s testhost.Segment) {
	w.t.Helper()
	w.in(ns, func() { s.Send(w.t) })
}

func addressOf(a net.Addr) netip.AddrPort { return a.(*net.TCPAddr).AddrPort() }

// accept listens in a namespace. The returned function waits for the next connection.
func (w *lab) accept(ns netns.NsHandle, address string) func() net.Conn {
	w.t.Helper()
	var listener net.Listener
	w.in(ns, func() {
		var err error
		listener, err = net.Listen("tcp4", address)
		check(w.t, err)
	})
	w.t.Cleanup(func() { listener.Close() })
	return func() net.Conn {
		conn, err := listener.Accept()
		check(w.t, err)
		w.t.Cleanup(func() { conn.Close() })
		return conn
	}
}

// A packet outside its connection's window is not translated, so its receiver knows no such connection. The receiver's
// reset must not close the real connection. Older kernels treat more packets as invalid, but every kernel treats
// out-of-window packets as invalid.
func TestServiceConnectionSurvivesInvalidPacket(t *testing.T) {
	external := func(spec *corev1.ServiceSpec) { spec.ExternalIPs = []string{nodeIP} }
	pod := func(w *lab) netns.NsHandle { return w.one }
	node := func(w *lab) netns.NsHandle { return w.node }
	outside := func(w *lab) netns.NsHandle { return w.client }
	for name, tc := range map[string]struct {
		from    func(*lab) netns.NsHandle
		to      string
		change  func(*corev1.ServiceSpec)
		outside bool // the endpoint is not a Pod
	}{
		"from a Pod":                       {pod, clusterIP + ":80", plain, false},
		"from the node":                    {node, clusterIP + ":80", plain, false},
		"from outside to a port of a node": {outside, nodeIP + ":30080", nodePort, false},
		"from outside to an external IP":   {outside, nodeIP + ":80", external, false},
		"to an endpoint that is no Pod":    {node, clusterIP + ":80", plain, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newLab(t)
			server := w.two
			endpoint := ep(twoIP)
			if tc.outside {
				server = w.client
				endpoint = ep(clientIP, func(e *discoveryv1.Endpoint) { e.NodeName = nil })
			}
			next := w.accept(server, ":8080")
			w.apply(service(corev1.ProtocolTCP, tc.change), endpoint)
			client, err := w.dial(tc.from(w), "tcp4", tc.to)
			check(t, err)
			served := next()
			sends, expects := testhost.SequenceNumbers(t, client)
			w.inject(server, testhost.Segment{
				From: addressOf(served.LocalAddr()),
				To:   addressOf(served.RemoteAddr()),
				Seq:  expects + testhost.OutOfWindow,
				Ack:  sends,
				Data: "answer",
			})
			w.inject(tc.from(w), testhost.Segment{
				From: addressOf(client.LocalAddr()),
				To:   addressOf(client.RemoteAddr()),
				Seq:  sends + testhost.OutOfWindow,
				Ack:  expects,
				Data: "question",
			})
			// A reset would arrive before the data that is sent now.
			for _, way := range [][2]net.Conn{{client, served}, {served, client}} {
				if err := sendAndReceive(way[0], way[1]); err != nil {
					t.Errorf("the connection has ended: %v", err)
				}
			}
		})
	}
}

// sendAndReceive sends a word from one end of a connection to the other.
func sendAndReceive(from, to net.Conn) error {
	const word = "hello"
	if _, err := from.Write([]byte(word)); err != nil {
		return err
	}
	check := make([]byte, len(word))
	err := to.SetReadDeadline(time.Now().Add(timeout))
	if err == nil {
		_, err = to.Read(check)
	}
	return err
}

// The proxy must not touch packets that need no translation, valid or not.
func TestInvalidPacketsOfOtherConnectionsPass(t *testing.T) {
	w := newLab(t)
	next := w.accept(w.two, ":8080")
	w.apply(service(corev1.ProtocolTCP, nodePort), ep(twoIP))
	client, err := w.dial(w.one, "tcp4", twoIP+":8080") // directly, not through the Service
	check(t, err)
	served := next()
	sends, expects := testhost.SequenceNumbers(t, client)
	here := addressOf(client.LocalAddr())
	there := addressOf(client.RemoteAddr())
	unused := netip.AddrPortFrom(here.Addr(), 7)
	outside := netip.MustParseAddrPort(clientIP + ":7")
	ssh := netip.MustParseAddrPort(nodeIP + ":22")
	answer := testhost.Segment{
		From: there,
		To:   here,
		Seq:  expects + testhost.OutOfWindow,
		Ack:  sends,
	}
	question := testhost.Segment{
		From: here,
		To:   there,
		Seq:  sends + testhost.OutOfWindow,
		Ack:  expects,
	}
	for name, tc := range map[string]struct {
		from, to netns.NsHandle
		testhost.Segment
	}{
		"an answer":                     {w.two, w.one, answer},
		"a question":                    {w.one, w.two, question},
		"a reset":                       {w.one, w.two, testhost.Segment{From: unused, To: there, Reset: true}},
		"a reset to the node":           {w.one, w.node, testhost.Segment{From: unused, To: ssh, Reset: true}},
		"a reset from outside to a Pod": {w.client, w.two, testhost.Segment{From: outside, To: there, Reset: true}},
	} {
		t.Run(name, func(t *testing.T) {
			tc.Data = name
			arrived := w.captureSegment(tc.to, name)
			w.inject(tc.from, tc.Segment)
			check(t, arrived())
		})
	}
	check(t, sendAndReceive(client, served))
}

// captureSegment starts listening in a namespace for a segment with this data. The returned function waits for it.
func (w *lab) captureSegment(ns netns.NsHandle, data string) func() error {
	w.t.Helper()
	var socket net.PacketConn
	w.in(ns, func() {
		var err error
		socket, err = net.ListenPacket("ip4:tcp", "0.0.0.0")
		check(w.t, err)
	})
	ctx, end := context.WithTimeout(context.Background(), timeout)
	w.t.Cleanup(func() { end(); socket.Close() })
	return func() error {
		buffer := make([]byte, 1500)
		for deadline, _ := ctx.Deadline(); ; {
			check(w.t, socket.SetReadDeadline(deadline))
			n, _, err := socket.ReadFrom(buffer)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return errors.New("it did not arrive")
			}
			if err != nil || strings.HasSuffix(string(buffer[:n]), data) {
				return err
			}
		}
	}
}
