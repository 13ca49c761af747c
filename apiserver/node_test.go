package apiserver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// bearer adds a token to each request.
type bearer struct {
	token string
	via   http.RoundTripper
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.via.RoundTrip(r)
}

// agent returns the real client of internal/nodeproto, with the identity of a node.
func (s *server) agent(node string) *nodeproto.Client {
	return nodeproto.NewWithTransport(bearer{node, s.http.Client().Transport}, s.http.URL)
}

func cluster(name, podCIDR string) *object.Cluster {
	return &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: object.ClusterSpec{PodCIDR: podCIDR}}
}

// inProcess calls an API as a node, without a network.
type inProcess struct {
	api  *apiserver.API
	node string
}

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	r = r.Clone(r.Context())
	r.TLS = verified(auth.Identity{Name: p.node, Groups: []string{auth.GroupNodes}})
	p.api.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestReportsAreWritten(t *testing.T) {
	mine := pod("a", "mine", "n1")
	mine.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue}}
	now := metav1.Now()
	going := pod("a", "going", "n1")
	going.DeletionTimestamp = &now
	s := serve(t, apiserver.Config{},
		cluster("home", ""),
		shopNode(metav1.ObjectMeta{Name: "n1"}),
		mine,
		going,
		pod("a", "theirs", "n2"),
	)
	get := func(name string) *corev1.Pod {
		p, _ := state.Get[*corev1.Pod](s.store.View(), state.Key{Namespace: "a", Name: name})
		return p
	}
	ref := func(name string) nodeproto.PodRef {
		return nodeproto.PodRef{Namespace: "a", Name: name, UID: get(name).UID}
	}
	running := corev1.PodStatus{
		Phase:      corev1.PodRunning,
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
	}
	earlier := ref("mine")
	earlier.UID = "another"
	report := nodeproto.Report{
		Node:       "n1",
		NodeStatus: &corev1.NodeStatus{Phase: corev1.NodeRunning},
		Statuses: map[types.UID]nodeproto.PodStatus{
			"1": {PodRef: ref("theirs"), Status: running},
			"2": {PodRef: ref("mine"), Status: running},
			"3": {PodRef: earlier, Status: corev1.PodStatus{Phase: corev1.PodFailed}},
		},
		Removed: []nodeproto.PodRef{
			ref("going"), ref("mine"), ref("theirs"), {Namespace: "a", Name: "nope", UID: "nope"},
		},
	}
	if err := s.agent("n1").Report(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if p := get("mine"); p == nil || p.Status.Phase != corev1.PodRunning || len(p.Status.Conditions) != 2 {
		t.Errorf("mine: %+v, want it running, and its old condition kept", p)
	}
	if p := get("theirs"); p == nil || p.Status.Phase != corev1.PodPending {
		t.Errorf("theirs: %+v, want it unchanged", p)
	}
	if get("going") != nil {
		t.Error("a Pod that was being deleted, and has been removed from its node, still exists")
	}
	version := s.store.View().Version
	report.Removed = nil
	if err := s.agent("n1").Report(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if after := s.store.View().Version; after != version {
		t.Errorf("the same report again wrote %d versions", after-version)
	}
	if err := s.agent("n2").Report(t.Context(), nodeproto.Report{Node: "n1"}); !apierrors.IsForbidden(err) {
		t.Errorf("another node's report: %v, want forbidden", err)
	}
}

// P11: the values of a Secret go to the node that runs a Pod which refers to it, and to no other.
func TestP11ConfigIsForTheNodeThatNeedsIt(t *testing.T) {
	objects := shop()
	other := shopSecret(metav1.ObjectMeta{Namespace: "shop", Name: "unrelated"})
	s := serve(t, apiserver.Config{}, append(objects, other)...)
	ref := nodeproto.PodRef{Namespace: "shop", Name: "web-5d4f8-aaaaa", UID: "uid-web-5d4f8-aaaaa"}
	got, err := s.agent("n1").Config(t.Context(), nodeproto.ConfigRequest{Node: "n1", Pod: ref})
	if err != nil || len(got.Secrets) != 1 || len(got.ConfigMaps) != 1 {
		t.Fatalf("%+v, %v, want a Secret and a ConfigMap", got, err)
	}
	if string(got.Secrets[0].Data["password"]) != canary || got.ConfigMaps[0].Data["colour"] != "green" {
		t.Errorf("%+v", got)
	}
	for name, tc := range map[string]struct {
		token string
		node  string
		uid   types.UID
	}{
		"another node":                             {"n2", "n2", ref.UID},
		"another node under the name of this":      {"n2", "n1", ref.UID},
		"another Pod of the same name, by its uid": {"n1", "n1", "x"},
	} {
		asked := ref
		asked.UID = tc.uid
		got, err := s.agent(tc.token).Config(t.Context(), nodeproto.ConfigRequest{Node: tc.node, Pod: asked})
		if !apierrors.IsForbidden(err) {
			t.Errorf("%s: %+v, %v, want forbidden", name, got, err)
		}
	}
}

// P11: a node cannot get a Secret by registering a made-up Pod that refers to it.
func TestP11ForgedPodGetsNoConfig(t *testing.T) {
	other := shopSecret(metav1.ObjectMeta{Namespace: "shop", Name: "unrelated"})
	s := serve(t, apiserver.Config{}, append(shop(), other)...)
	forged := runningPod("forged", "n3", "forged", "")
	forged.Namespace = "shop"
	forged.Spec = webSpec("n3")
	oneOff := *forged.DeepCopy()
	oneOff.Name, oneOff.UID = "one-off", "one-off"
	oneOff.Annotations = map[string]string{object.OneOffAnnotation: "2999-01-01T00:00:00Z"}
	req := registration("n3", forged, oneOff)
	if _, err := s.agent("n3").Register(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	ask := nodeproto.ConfigRequest{Node: "n3", Pod: nodeproto.PodRef{Namespace: "shop", Name: "forged", UID: "forged"}}
	if got, err := s.agent("n3").Config(t.Context(), ask); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("a made-up Pod: %+v, %v, want the request rejected", got, err)
	}
	askAsOneOff := ask
	askAsOneOff.Pod.Name, askAsOneOff.Pod.UID = oneOff.Name, oneOff.UID
	if got, err := s.agent("n3").Config(t.Context(), askAsOneOff); !apierrors.IsForbidden(err) {
		t.Errorf("a made-up one-off Pod: %+v, %v, want forbidden", got, err)
	}
	// If a ReplicaSet adopts the Pod, it gets what the ReplicaSet's template refers to, and nothing else.
	statetest.Update(t, s.store, func(tx *state.Txn) {
		web, _ := state.Get[*corev1.Pod](tx, state.Key{Namespace: "shop", Name: "web-5d4f8-aaaaa"})
		p, _ := state.Get[*corev1.Pod](tx, state.Key{Namespace: "shop", Name: "forged"})
		p = p.DeepCopy()
		p.OwnerReferences = web.OwnerReferences
		unrelated := &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "unrelated"}}
		p.Spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{SecretRef: unrelated}}
		tx.Update(p)
	})
	got, err := s.agent("n3").Config(t.Context(), ask)
	if err != nil || len(got.Secrets) != 1 || got.Secrets[0].Name != "db" {
		t.Errorf("an adopted Pod: %+v, %v, want only the template's Secret", got, err)
	}
}

func TestEventsAreCountedAndBounded(t *testing.T) {
	s := serve(t, apiserver.Config{},
		cluster("home", ""),
		shopNode(metav1.ObjectMeta{Name: "n1"}),
		pod("a", "mine", "n1"),
		pod("a", "theirs", "n2"),
	)
	about := func(name, pod string, count int32) corev1.Event {
		p, _ := state.Get[*corev1.Pod](s.store.View(), state.Key{Namespace: "a", Name: pod})
		return corev1.Event{
			ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: name},
			InvolvedObject: corev1.ObjectReference{
				Kind:      "Pod",
				Namespace: "a",
				Name:      pod,
				UID:       p.UID,
			},
			Count:   count,
			Message: strings.Repeat("é", 2000),
		}
	}
	send := func(events ...corev1.Event) error {
		return s.agent("n1").Events(t.Context(), nodeproto.Events{Node: "n1", Events: events})
	}
	if err := send(about("e1", "mine", 1), about("e2", "theirs", 1)); err != nil {
		t.Fatal(err)
	}
	if err := send(about("e1", "mine", 2)); err != nil {
		t.Fatal(err)
	}
	var got []string
	for e := range state.List[*corev1.Event](s.store.View(), "") {
		got = append(got, fmt.Sprintf("%s×%d", e.Name, e.Count))
		if len(e.Message) > 1024 {
			t.Errorf("a message of %d bytes", len(e.Message))
		}
	}
	if diff := cmp.Diff([]string{"e1×2"}, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
	var err error
	for i := 0; i < 20 && err == nil; i++ {
		many := make([]corev1.Event, 100)
		for j := range many {
			many[j] = about(fmt.Sprintf("m%d", j), "mine", int32(i))
		}
		err = send(many...)
	}
	if !apierrors.IsTooManyRequests(err) {
		t.Errorf("2000 events at once: %v, want too many requests", err)
	}
}

func TestPlanRequestsAreServedAndLimited(t *testing.T) {
	var got apiserver.PlanRequest
	s := serve(t, apiserver.Config{Plan: func(_ context.Context, req apiserver.PlanRequest) (any, error) {
		got = req
		return map[string]int{"created": len(req.Files)}, nil
	}}, shop()...)
	want := apiserver.PlanRequest{Path: "deploy", Files: map[string][]byte{"deploy/a.yaml": []byte("kind: Pod")}}
	code, out := s.do("viewer", http.MethodPost, "/mainstay/v1/plan", want)
	var answer map[string]int
	if err := json.Unmarshal([]byte(out), &answer); err != nil || code != http.StatusOK || answer["created"] != 1 {
		t.Errorf("%d %s", code, out)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("request (-want +got):\n%s", diff)
	}
	big := `{"files": {"a": "` + strings.Repeat("AAAA", 33<<20/3) + `"}}` // in base64
	code, out = newTestAPI(t, shopWithUsers()...).call("root", "POST /mainstay/v1/plan", big)
	if code != http.StatusRequestEntityTooLarge {
		t.Errorf("33 MiB: %d %.100s, want 413", code, out)
	}
}

// With an address of another node's range, a Pod would get that node's connections and permissions.
func TestPodsGetOnlyAddressesOfTheirNode(t *testing.T) {
	host := pod("a", "host", "n1")
	host.Spec.HostNetwork = true
	s := serve(t, apiserver.Config{},
		cluster("home", ""),
		nodeWithAddress("n1", "10.244.1.0/24", "192.0.2.1"),
		pod("a", "plain", "n1"),
		host,
	)
	for _, tc := range []struct{ pod, reported, want string }{
		{"plain", "10.244.1.9", "10.244.1.9"},
		{"plain", "10.244.2.9", ""},
		{"plain", "192.0.2.66", ""},
		{"plain", "nonsense", ""},
		{"host", "192.0.2.1", "192.0.2.1"},
	} {
		key := state.Key{Namespace: "a", Name: tc.pod}
		before, _ := state.Get[*corev1.Pod](s.store.View(), key)
		status := nodeproto.PodStatus{
			PodRef: nodeproto.PodRef{Namespace: "a", Name: tc.pod, UID: before.UID},
			Status: corev1.PodStatus{
				Phase:  corev1.PodRunning,
				PodIP:  tc.reported,
				PodIPs: []corev1.PodIP{{IP: tc.reported}},
			},
		}
		report := nodeproto.Report{Node: "n1", Statuses: map[types.UID]nodeproto.PodStatus{before.UID: status}}
		if err := s.agent("n1").Report(t.Context(), report); err != nil {
			t.Fatal(err)
		}
		after, _ := state.Get[*corev1.Pod](s.store.View(), key)
		if after.Status.PodIP != tc.want || len(after.Status.PodIPs) > 0 != (tc.want != "") {
			t.Errorf("%s reported at %q has the addresses %q %v, want %q",
				tc.pod, tc.reported, after.Status.PodIP, after.Status.PodIPs, tc.want)
		}
	}
}
