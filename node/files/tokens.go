package files

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

const (
	// tokenPatience is how long after a Pod's arrival its containers wait for its first tokens.
	tokenPatience = 2 * time.Second
	// renewLatest is the longest time for which a token is kept, however long it is valid.
	renewLatest = 24 * time.Hour
	// maxTokenRetry bounds the delay between failed requests. Tokens are valid for at least ten minutes, and their
	// renewal begins with two minutes to spare.
	maxTokenRetry = 15 * time.Second
	// accountMode lets containers read the token, whichever user they run as.
	accountMode = 0o644
)

var errNoTokenYet = errors.New("no server has sent the token of the Pod's service account yet")

// Tokens fetches and renews the service account tokens of a node's Pods. It keeps them only in memory, and keeps the
// old ones while no server answers. Safe for concurrent use.
type Tokens struct {
	node    string
	fetch   func(context.Context, link.TokensRequest) (link.TokensResponse, error)
	changed func(pods []types.UID)
	log     *slog.Logger
	wake    chan struct{} // capacity 1: a Pod has become due

	mu        sync.Mutex
	pods      map[types.UID]*holder // Pods that need tokens; guarded by mu
	authority string                // the servers' CA as last announced; guarded by mu
}

// holder is a Pod that needs tokens.
type holder struct {
	ref      link.PodRef
	patience time.Time     // until when containers wait for asked
	asked    chan struct{} // closed once the first request has ended, in success or failure
	due      time.Time     // when to ask again
	delay    time.Duration // since the last failure; 0 after a success
	lack     error         // why there are no tokens; nil once there are

	tokens    link.PodTokens
	ca        []byte
	authority string // of the CA that signed the tokens
}

func newTokens(cfg Config) *Tokens {
	return &Tokens{
		node:    cfg.Node,
		fetch:   cfg.Client.Tokens,
		changed: cfg.Changed,
		log:     cfg.Log,
		wake:    make(chan struct{}, 1),
		pods:    map[types.UID]*holder{},
	}
}

// add starts fetching a Pod's tokens, if it needs any.
func (t *Tokens) add(p *corev1.Pod) {
	if !object.MountsAccount(p) && len(object.ProjectedTokens(&p.Spec)) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pods[p.UID] != nil {
		return
	}
	t.pods[p.UID] = &holder{
		ref:      link.PodRef{Namespace: p.Namespace, Name: p.Name, UID: p.UID},
		patience: time.Now().Add(tokenPatience),
		asked:    make(chan struct{}),
		lack:     errNoTokenYet,
	}
	t.nudge()
}

func (t *Tokens) remove(uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pods, uid)
}

func (t *Tokens) nudge() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// Told records which CA the servers have now. Tokens from another one are renewed at once.
func (t *Tokens) Told(authority string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if authority == t.authority {
		return
	}
	t.authority = authority
	for _, h := range t.pods {
		if t.outdated(h) {
			h.due = time.Time{}
			t.nudge()
		}
	}
}

// outdated reports whether a Pod's tokens are from another CA than the servers have announced. The caller holds mu.
func (t *Tokens) outdated(h *holder) bool { return t.authority != "" && h.authority != t.authority }

// Wait blocks until the first request for a Pod's tokens has ended, but only shortly after the Pod has arrived.
func (t *Tokens) Wait(ctx context.Context, uid types.UID) {
	t.mu.Lock()
	h := t.pods[uid]
	t.mu.Unlock()
	if h == nil {
		return
	}
	select {
	case <-h.asked:
	case <-time.After(time.Until(h.patience)):
	case <-ctx.Done():
	}
}

// Lack returns why the node has no tokens for a Pod yet. It is nil if it has them, or if the Pod needs none.
func (t *Tokens) Lack(uid types.UID) error { return t.of(uid).lack }

// of returns a copy of a Pod's holder, or the zero value.
func (t *Tokens) of(uid types.UID) holder {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.pods[uid]; h != nil {
		return *h
	}
	return holder{}
}

// Account returns the files of a Pod's runtime.AccountVolume, or nil if there is no token yet.
func (t *Tokens) Account(uid types.UID) []runtime.File {
	h := t.of(uid)
	if h.tokens.Mounted == "" {
		return nil
	}
	return []runtime.File{
		{Path: corev1.ServiceAccountRootCAKey, Mode: accountMode, Data: h.ca},
		{Path: corev1.ServiceAccountNamespaceKey, Mode: accountMode, Data: []byte(h.ref.Namespace)},
		{Path: corev1.ServiceAccountTokenKey, Mode: accountMode, Data: []byte(h.tokens.Mounted)},
	}
}

// Run fetches tokens as they become due, until ctx ends.
func (t *Tokens) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		due, next := t.due(time.Now())
		if len(due) == 0 {
			select {
			case <-time.After(time.Until(next)):
			case <-t.wake:
			case <-ctx.Done():
			}
			continue
		}
		answer, err := t.fetch(ctx, link.TokensRequest{Node: t.node, Pods: due})
		if ctx.Err() != nil {
			break
		}
		if renewed := t.take(due, &answer, err); len(renewed) > 0 {
			t.changed(renewed)
		}
	}
	return nil
}

// due returns the Pods that need new tokens now, and when the next of the others does.
func (t *Tokens) due(now time.Time) (pods []link.PodRef, next time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next = now.Add(renewLatest)
	for _, h := range t.pods {
		if !h.due.After(now) {
			pods = append(pods, h.ref)
		} else if h.due.Before(next) {
			next = h.due
		}
	}
	slices.SortFunc(pods, func(a, b link.PodRef) int { return cmp.Compare(a.UID, b.UID) })
	return pods, next
}

// take records the outcome of a request, and returns the Pods that got new tokens.
func (t *Tokens) take(asked []link.PodRef, answer *link.TokensResponse, failed error) (renewed []types.UID) {
	if failed == nil && len(answer.Pods) != len(asked) {
		failed = errors.New("the server's answer is about other Pods")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for i, ref := range asked {
		h := t.pods[ref.UID]
		switch {
		case h == nil:
			continue
		case failed != nil:
			t.fail(h, explain(failed), now)
		case answer.Pods[i].Refused != "":
			t.fail(h, errors.New(answer.Pods[i].Refused), now)
		default:
			t.renew(h, answer, answer.Pods[i], now)
			renewed = append(renewed, ref.UID)
		}
		select {
		case <-h.asked:
		default:
			close(h.asked)
		}
	}
	return renewed
}

// renew gives a Pod its new tokens. The caller holds mu.
func (t *Tokens) renew(h *holder, answer *link.TokensResponse, tokens link.PodTokens, now time.Time) {
	h.tokens, h.lack = tokens, nil
	h.ca, h.authority = answer.CA, answer.Authority
	if t.outdated(h) { // this server or the one that announced the CA lags behind
		h.retry(now)
		return
	}
	h.delay = 0
	h.due = now.Add(renewAfter(tokens))
}

// fail schedules another request. It logs only failures that last, since a Pod that is being deleted is refused, too.
// The caller holds mu.
func (t *Tokens) fail(h *holder, err error, now time.Time) {
	if h.lack != nil {
		h.lack = err
	}
	before := h.delay
	if h.retry(now); h.delay == maxTokenRetry && before != maxTokenRetry {
		t.log.Warn("a Pod gets no new service account token: trying again",
			"pod", h.ref.Namespace+"/"+h.ref.Name, "err", err)
	}
}

func (h *holder) retry(now time.Time) {
	h.delay = min(max(2*h.delay, firstRetry), maxTokenRetry)
	h.due = now.Add(h.delay)
}

// renewAfter returns how long tokens are kept: about 80% of the shortest lifetime, as by the kubelet. The random part
// keeps Pods that started together from asking together.
func renewAfter(tokens link.PodTokens) time.Duration {
	after := renewLatest
	for _, token := range tokens.Projected {
		after = min(after, time.Duration(token.Seconds)*time.Second/5*4)
	}
	return after - rand.N(after/20+1)
}

// token adds a service account token. As in Kubernetes, only the Pod's group may read it, if the Pod has one.
func (t *tree) token(source *corev1.ServiceAccountTokenProjection) {
	i := slices.IndexFunc(t.tokens, func(token link.Token) bool { return token.TokenSpec == link.SpecOf(source) })
	if i < 0 {
		t.missing = append(t.missing, errNoTokenYet)
		return
	}
	var mode *int32
	if security := t.pod.Spec.SecurityContext; security != nil && security.FSGroup != nil {
		mode = new(int32(0o600)) // the runtime adds the group's right
	}
	t.put(source.Path, mode, []byte(t.tokens[i].Value))
}
