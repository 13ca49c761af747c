package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// server is an in-memory control plane that speaks the protocol of package nodeproto. It keeps Pods, adopts those of a
// node that it does not know, and forgets removed ones.
type server struct {
	mu                 sync.Mutex
	version            uint64
	node               *corev1.Node
	pods               map[types.UID]*corev1.Pod
	config             nodeproto.ConfigResponse
	configured         uint64           // how often config was changed, for the files poll
	services           []corev1.Service // for the network poll
	events             map[string]corev1.Event
	reports            []nodeproto.Report
	registrations      int
	requests           map[string]int
	waits              []time.Duration     // how long each poll could be held
	history            map[string][]string // by Pod name: its statuses in order, as describe writes them
	changed            chan struct{}
	pull               []string // images to pre-pull
	erase              []string // volumes to erase
	grow               map[string]resource.Quantity
	tasks              []nodeproto.TaskRef
	builds             nodeproto.BuildWork
	registeredVolumes  []corev1.PersistentVolume
	pullSecrets        map[string]string       // by Pod name, "" for pre-pulls: the Secret that a pull gets
	podCIDR            string                  // Pod range for nodes that register
	servesUnknownNodes bool                    // the server responds to polls of nodes that it does not know
	pollDelay          time.Duration           // how long the response to a poll for Pods is on its way
	fail               func(path string) error // returns why a request fails; nil: none does
}

func newServer() *server {
	return &server{
		pods:     map[types.UID]*corev1.Pod{},
		events:   map[string]corev1.Event{},
		requests: map[string]int{},
		history:  map[string][]string{},
		changed:  make(chan struct{}),
		podCIDR:  "10.244.1.0/24",
	}
}

// RoundTrip responds to a request. If fail returns an error that is not a Status, the server cannot be reached.
func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	fail, pollDelay := s.fail, s.pollDelay
	s.requests[r.URL.Path]++
	s.mu.Unlock()
	var answer any
	var err error
	if fail != nil {
		err = fail(r.URL.Path)
	}
	if err == nil {
		answer, err = s.handle(r)
	}
	if r.URL.Path == nodeproto.PathPods && pollDelay > 0 {
		select {
		case <-time.After(pollDelay):
		case <-r.Context().Done():
		}
	}
	if r.Context().Err() != nil {
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	if status, ok := err.(apierrors.APIStatus); ok {
		st := status.Status()
		st.Kind = "Status"
		w.WriteHeader(int(st.Code))
		_ = json.NewEncoder(w).Encode(st)
		return w.Result(), nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (s *server) handle(r *http.Request) (any, error) {
	switch r.URL.Path {
	case nodeproto.PathRegister:
		return decode(r, s.register)
	case nodeproto.PathPods:
		var req nodeproto.PodsRequest
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			return nil, err
		}
		return s.poll(r.Context(), req)
	case nodeproto.PathReport:
		return decode(r, s.report)
	case nodeproto.PathConfig:
		return decode(r, s.configFor)
	case nodeproto.PathFiles:
		var req nodeproto.FilesRequest
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			return nil, err
		}
		return s.files(r.Context(), req), nil
	case nodeproto.PathPull:
		return decode(r, s.secretsFor)
	case nodeproto.PathTokens:
		return decode(r, s.tokens)
	case nodeproto.PathEvents:
		return decode(r, s.record)
	case nodeproto.PathNetwork:
		var req nodeproto.NetworkRequest
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			return nil, err
		}
		return s.network(r.Context(), req), nil
	default:
		return nil, fmt.Errorf("no such path: %s", r.URL.Path)
	}
}

func decode[T any](r *http.Request, fn func(T) any) (any, error) {
	var req T
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return nil, err
	}
	return fn(req), nil
}

func (s *server) configFor(nodeproto.ConfigRequest) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.config
}

func (s *server) secretsFor(r nodeproto.PullRequest) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	pod := ""
	if r.Pod != nil {
		pod = r.Pod.Name
	}
	if s.pullSecrets[pod] == "" {
		return nodeproto.PullResponse{}
	}
	secret := corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: s.pullSecrets[pod]}}
	return nodeproto.PullResponse{Secrets: []corev1.Secret{secret}}
}

func (s *server) register(r nodeproto.Registration) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.registrations++
	s.registeredVolumes = r.Volumes
	answer := nodeproto.RegisterResponse{PodCIDR: s.podCIDR}
	if s.node == nil {
		for i := range r.Pods {
			s.put(&r.Pods[i])
			answer.Adopted++
		}
	}
	s.node = r.Node
	s.wake()
	return answer
}

// currentNode returns the node as last reported.
func (s *server) currentNode() *corev1.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.node.DeepCopy()
}

func (s *server) poll(ctx context.Context, req nodeproto.PodsRequest) (any, error) {
	s.mu.Lock()
	s.waits = append(s.waits, req.Wait.Duration)
	s.mu.Unlock()
	timeout := time.After(req.Wait.Duration)
	for {
		s.mu.Lock()
		if s.node == nil && !s.servesUnknownNodes {
			s.mu.Unlock()
			return nil, apierrors.NewNotFound(nodeproto.NodesResource, req.Node)
		}
		resp := nodeproto.PodsResponse{Version: s.version, Pull: s.pull, Erase: s.erase, Grow: s.grow}
		resp.Tasks, resp.Builds = s.tasks, s.builds
		for uid, pod := range s.pods {
			if req.Have[uid] != pod.ResourceVersion {
				resp.Pods = append(resp.Pods, *pod.DeepCopy())
			}
		}
		for uid := range req.Have {
			if s.pods[uid] == nil {
				resp.Gone = append(resp.Gone, uid)
			}
		}
		changed := s.changed
		s.mu.Unlock()
		orders := !slices.Equal(resp.Pull, req.Pull) || !slices.Equal(resp.Erase, req.Erase)
		orders = orders || !resp.Builds.Equal(req.Builds)
		if len(resp.Pods)+len(resp.Gone) > 0 || orders || !slices.Equal(resp.Tasks, req.Tasks) {
			return resp, nil
		}
		select {
		case <-changed:
		case <-timeout:
			return resp, nil
		case <-ctx.Done():
			return resp, nil
		}
	}
}

func (s *server) report(r nodeproto.Report) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reports = append(s.reports, r)
	if r.NodeStatus != nil && s.node != nil {
		s.node.Status = *r.NodeStatus
	}
	for uid, st := range r.Statuses {
		if pod := s.pods[uid]; pod != nil {
			pod = pod.DeepCopy()
			pod.Status = st.Status
			s.put(pod)
			s.recordHistory(pod.Name, describe(&st.Status))
		}
	}
	for _, ref := range r.Removed {
		delete(s.pods, ref.UID)
		s.bump()
	}
	return struct{}{}
}

func (s *server) recordHistory(name, what string) {
	if h := s.history[name]; len(h) == 0 || h[len(h)-1] != what {
		s.history[name] = append(h, what)
	}
}

// describe summarizes a status: the phase, then name#restarts:state of each container.
func describe(st *corev1.PodStatus) string {
	text := string(st.Phase)
	for _, c := range slices.Concat(st.InitContainerStatuses, st.ContainerStatuses) {
		text += " " + c.Name + "#" + strconv.Itoa(int(c.RestartCount)) + ":"
		switch {
		case c.State.Running != nil && c.Ready:
			text += "Ready"
		case c.State.Running != nil:
			text += "Running"
		case c.State.Terminated != nil:
			text += c.State.Terminated.Reason + "(" + strconv.Itoa(int(c.State.Terminated.ExitCode)) + ")"
		case c.State.Waiting != nil:
			text += c.State.Waiting.Reason
		}
	}
	return text
}

func (s *server) record(e nodeproto.Events) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, event := range e.Events {
		s.events[event.Name] = event
	}
	return struct{}{}
}

// put stores a Pod under a new version. The caller holds mu.
func (s *server) put(pod *corev1.Pod) {
	s.version++
	pod = pod.DeepCopy()
	pod.ResourceVersion = strconv.FormatUint(s.version, 10)
	s.pods[pod.UID] = pod
	s.wake()
}

func (s *server) bump() {
	s.version++
	s.wake()
}

func (s *server) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// bind assigns Pods to the node, or changes them. Their status stays.
func (s *server) bind(pods ...*corev1.Pod) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pod := range pods {
		pod = pod.DeepCopy()
		if old := s.pods[pod.UID]; old != nil {
			pod.Status = old.Status
		}
		s.put(pod)
	}
}

// delete asks the node to remove a Pod gracefully.
func (s *server) delete(uid types.UID, grace int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pod := s.pods[uid].DeepCopy()
	now := metav1.Now()
	pod.DeletionTimestamp = &now
	pod.DeletionGracePeriodSeconds = &grace
	s.put(pod)
}

// drop removes a Pod from the store, as if it had been deleted while the node was offline.
func (s *server) drop(uid types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.pods, uid)
	s.bump()
}

// loseStore empties the store, as if the server had lost its data.
func (s *server) loseStore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pods = map[types.UID]*corev1.Pod{}
	s.node = nil
	s.version = 0
	s.wake()
}

// setPodCIDR sets the Pod range that the node gets when it registers next.
func (s *server) setPodCIDR(podCIDR string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.podCIDR = podCIDR
}

// failRequests sets which requests fail from now on, none for nil.
func (s *server) failRequests(fail func(path string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail = fail
}

func (s *server) status(uid types.UID) corev1.PodStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pod := s.pods[uid]; pod != nil {
		return *pod.Status.DeepCopy()
	}
	return corev1.PodStatus{}
}

// show returns a Pod's status as describe writes it.
func (s *server) show(uid types.UID) string {
	st := s.status(uid)
	return describe(&st)
}

func (s *server) has(uid types.UID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pods[uid] != nil
}

// orderErase tells the node to erase a volume.
func (s *server) orderErase(volume string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erase = []string{volume}
	s.wake()
}

// volume returns the newest report about a volume.
func (s *server) volume(name string) (last nodeproto.VolumeReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.reports {
		for _, v := range r.Volumes {
			if v.Name == name {
				last = v
			}
		}
	}
	return last
}

// eventReasons returns the reasons of a Pod's Events, the oldest first.
func (s *server) eventReasons(pod string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var events []corev1.Event
	for _, e := range s.events {
		if e.InvolvedObject.Name == pod {
			events = append(events, e)
		}
	}
	slices.SortFunc(events, func(a, b corev1.Event) int { return a.FirstTimestamp.Compare(b.FirstTimestamp.Time) })
	var reasons []string
	for _, e := range events {
		reasons = append(reasons, e.Reason)
	}
	return reasons
}
