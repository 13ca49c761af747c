package router

import (
	"io"
	"net"
	"net/http"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/ingress"
)

func TestRequestsLeaveADeadEndpointButWaitForASlowOne(t *testing.T) {
	s := newStage(t)
	arrived, finish := make(chan struct{}), make(chan struct{})
	slow := serves(t, func(w http.ResponseWriter, _ *http.Request) {
		arrived <- struct{}{}
		<-finish
		_, _ = io.WriteString(w, "slow")
	})
	dead := serves(t, func(w http.ResponseWriter, _ *http.Request) {
		if err := fallSilent(t, w); err != nil {
			t.Error(err)
		}
		arrived <- struct{}{}
	})
	s.Apply(&Update{
		Services: []Service{serviceAt("slow", slow), serviceAt("dead", dead)},
		Hosts:    []ingress.Host{s.host("a", to("slow", "/slow"), to("dead", "/dead"))},
	})
	send := func(method, where string) <-chan string {
		got := make(chan string, 1)
		go func() { got <- s.do(s.request(method, where, "")).short() }()
		<-arrived
		return got
	}
	waiting := send("POST", "a/slow")
	read := send("GET", "a/dead")
	write := send("POST", "a/dead")

	next := says(t, "next")
	s.Apply(&Update{Services: []Service{serviceAt("slow", next), serviceAt("dead", next)}})
	if got := <-read; got != "200 next" {
		t.Errorf("a GET to the dead endpoint: got %q, want the next one's answer", got)
	}
	if got := <-write; got != "504 Gateway Timeout" {
		t.Errorf("a POST to the dead endpoint: got %q, want a timeout", got)
	}
	close(finish)
	if got := <-waiting; got != "200 slow" {
		t.Errorf("a POST to the slow endpoint: got %q, want its answer", got)
	}
}

// fallSilent drops all further packets of a request's connection, as a dead machine does.
func fallSilent(t *testing.T, w http.ResponseWriter) error {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.(*net.TCPConn).SetKeepAlive(false); err != nil {
		return err
	}
	file, err := conn.(*net.TCPConn).File()
	if err != nil {
		return err
	}
	t.Cleanup(func() { file.Close() })
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	return unix.SetsockoptSockFprog(int(file.Fd()), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
}
