package apiserver_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestPodsPoll(t *testing.T) {
	notReady := errors.New("recovering")
	s := serve(t, apiserver.Config{Ready: func() error { return notReady }},
		cluster("home", ""),
		shopNode(metav1.ObjectMeta{Name: "n1"}),
		pod("a", "1", "n1"),
		pod("a", "2", "n2"),
	)
	agent := s.agent("n1")
	ask := func(have map[types.UID]string) (nodeproto.PodsResponse, error) {
		wait := metav1.Duration{Duration: time.Minute}
		return agent.Pods(t.Context(), nodeproto.PodsRequest{Node: "n1", Have: have, Wait: wait})
	}
	if _, err := ask(map[types.UID]string{"x": "1"}); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("while recovering: %v, want unavailable, since any other answer would report x as gone", err)
	}
	notReady = nil
	resp, err := ask(map[types.UID]string{"x": "1"})
	if err != nil || len(resp.Pods) != 1 || resp.Pods[0].Name != "1" || !slices.Equal(resp.Gone, []types.UID{"x"}) {
		t.Fatalf("%+v, %v", resp, err)
	}
	one := resp.Pods[0]
	have := map[types.UID]string{one.UID: one.ResourceVersion}

	answers := make(chan nodeproto.PodsResponse, 1)
	go func() {
		resp, err := ask(have)
		if err != nil {
			t.Error(err)
		}
		answers <- resp
	}()
	// The response is the same whether this happens before or after the poll begins.
	statetest.Put(t, s.store, pod("a", "3", "n2"), pod("a", "4", "n1"))
	if resp := <-answers; len(resp.Pods) != 1 || resp.Pods[0].Name != "4" || resp.Version < 6 {
		t.Errorf("%+v, want the new Pod of this node", resp)
	}
	if _, err := s.agent("n3").Pods(t.Context(), nodeproto.PodsRequest{Node: "n3"}); !apierrors.IsNotFound(err) {
		t.Errorf("an unknown node: %v, want not found", err)
	}
	if _, err := s.agent("n2").Pods(t.Context(), nodeproto.PodsRequest{Node: "n1"}); !apierrors.IsForbidden(err) {
		t.Errorf("another node's Pods: %v, want forbidden", err)
	}
}

func TestPodsPollWakesOnlyForItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, shopNode(metav1.ObjectMeta{Name: "n1"}))
		a := inMemoryAPI(store)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _ = a.Run(ctx) }()
		var took time.Duration
		var resp nodeproto.PodsResponse
		done := make(chan error)
		start := time.Now()
		go func() {
			var err error
			req := nodeproto.PodsRequest{Node: "n1", Wait: metav1.Duration{Duration: 20 * time.Second}}
			resp, err = nodeproto.NewWithTransport(inProcess{a, "n1"}, "server").Pods(t.Context(), req)
			took = time.Since(start)
			done <- err
		}()
		time.Sleep(5 * time.Second) // virtual
		statetest.Put(t, store, pod("a", "theirs", "n2"))
		time.Sleep(5 * time.Second) // virtual
		statetest.Put(t, store, pod("a", "mine", "n1"))
		if err := <-done; err != nil || took != 10*time.Second || len(resp.Pods) != 1 || resp.Pods[0].Name != "mine" {
			t.Errorf("%+v, %v after %s, want the node's Pod after 10s", resp, err, took)
		}
		stop()
	})
}

func TestPodsPollCollectsThePodsOfABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, shopNode(metav1.ObjectMeta{Name: "n1"}))
		a := inMemoryAPI(store)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = a.Run(ctx) }()
		synctest.Wait()
		done := make(chan struct{})
		go func() {
			defer close(done)
			req := nodeproto.PodsRequest{Node: "n1", Wait: metav1.Duration{Duration: time.Minute}}
			resp, err := nodeproto.NewWithTransport(inProcess{a, "n1"}, "server").Pods(t.Context(), req)
			if err != nil || len(resp.Pods) != 2 {
				t.Errorf("%d Pods, %v; want both in one response", len(resp.Pods), err)
			}
		}()
		var burst []object.Object
		for i := range 2001 {
			burst = append(burst, pod("a", fmt.Sprint(i), "n2"))
		}
		synctest.Wait()
		statetest.Put(t, store, append(burst, pod("a", "first", "n1"))...)
		time.Sleep(100 * time.Millisecond) // virtual
		statetest.Put(t, store, pod("a", "second", "n1"))
		<-done
	})
}

// eofRecorder is a body that records whether it has been read up to io.EOF.
type eofRecorder struct {
	io.Reader
	end bool
}

func (e *eofRecorder) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	e.end = e.end || err == io.EOF
	return n, err
}

// A body's buffers stay in memory until it is read to EOF. Otherwise thousands of nodes would each hold some for the
// length of a poll.
func TestPollsReadTheirRequestToItsEnd(t *testing.T) {
	for path, request := range map[string]any{
		nodeproto.PathPods:    nodeproto.PodsRequest{Node: "n1", Wait: metav1.Duration{Duration: time.Second}},
		nodeproto.PathNetwork: nodeproto.NetworkRequest{Node: "n1", Wait: metav1.Duration{Duration: time.Second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := inMemoryAPI(statetest.New(t, shopNode(metav1.ObjectMeta{Name: "n1"})))
			text, err := json.Marshal(request)
			if err != nil {
				t.Fatal(err)
			}
			body := &eofRecorder{Reader: bytes.NewReader(text)}
			var answered atomic.Bool
			go func() {
				req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, body)
				_, _ = inProcess{a, "n1"}.RoundTrip(req)
				answered.Store(true)
			}()
			synctest.Wait()
			if answered.Load() || !body.end {
				t.Errorf("%s: answered %t, read to the end %t; want false and true", path, answered.Load(), body.end)
			}
			time.Sleep(2 * time.Second) // virtual: the end of the poll
		})
	}
}

// P6: a poll is served immediately if there are images to pull that the node does not know of yet.
func TestPodsPollReturnsImagesToPull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := statetest.New(t, shopNode(metav1.ObjectMeta{Name: "n1"}))
		a := inMemoryAPI(store)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _ = a.Run(ctx) }()
		ask := func(known ...string) (pull []string, took time.Duration) {
			start := time.Now()
			req := nodeproto.PodsRequest{Node: "n1", Pull: known, Wait: metav1.Duration{Duration: 20 * time.Second}}
			resp, err := nodeproto.NewWithTransport(inProcess{a, "n1"}, "server").Pods(t.Context(), req)
			if err != nil {
				t.Error(err)
			}
			return resp.Pull, time.Since(start)
		}
		want := func(images string) {
			statetest.Update(t, store, func(tx *state.Txn) {
				n, _ := state.Get[*corev1.Node](tx, state.Key{Name: "n1"})
				n = n.DeepCopy()
				n.Annotations = map[string]string{object.PullAnnotation: images}
				tx.Update(n)
			})
		}
		var later sync.WaitGroup
		in5s := func(images string) {
			later.Go(func() {
				time.Sleep(5 * time.Second) // virtual
				want(images)
			})
		}
		in5s("b:1,a:1,b:1")
		pull, took := ask()
		if diff := cmp.Diff([]string{"a:1", "b:1"}, pull); diff != "" || took != 5*time.Second {
			t.Errorf("after %s, want 5s; (-want +got):\n%s", took, diff)
		}
		if pull, took = ask("a:1"); len(pull) != 2 || took != 0 {
			t.Errorf("%v after %s, want both images immediately", pull, took)
		}
		if _, took = ask("a:1", "b:1"); took != 20*time.Second {
			t.Errorf("the poll returned after %s although nothing changed", took)
		}
		in5s("")
		if pull, took = ask("a:1", "b:1"); len(pull) != 0 || took != 5*time.Second {
			t.Errorf("%v after %s, want none after 5s", pull, took)
		}
		later.Wait()
		stop()
	})
}
