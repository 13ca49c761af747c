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

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// firstTokenWait is how long after a Pod's arrival its containers wait for the first tokens.
	firstTokenWait = 2 * time.Second
	// maxTokenAge is the maximum age at which a token is renewed, regardless of its lifetime.
	maxTokenAge = 24 * time.Hour
	// maxTokenRetry bounds the delay between failed requests. Tokens are valid for at least ten minutes, and their
	// renewal begins with two minutes to spare.
	maxTokenRetry = 15 * time.Second
	// serviceAccountFileMode lets containers read the token, whichever user they run as.
	serviceAccountFileMode = 0o644
)

var errNoTokenYet = errors.New("no server has sent the token of the Pod's service account yet")

// Tokens fetches and renews the service account tokens of a node's Pods. It keeps them only in memory, and keeps the
// old tokens while no server responds. Safe for concurrent use.
type Tokens struct {
	node    string
	fetch   func(context.Context, nodeproto.TokensRequest) (nodeproto.TokensResponse, error)
	changed func(pods []types.UID)
	log     *slog.Logger
	wake    wakeup.Signal // a Pod has become due

	mu   sync.Mutex
	pods map[types.UID]*podTokens // Pods that need tokens; guarded by mu
	caID string                   // the servers' CA as last announced; guarded by mu
}

// podTokens holds the tokens of one Pod, and when to renew them.
type podTokens struct {
	ref              nodeproto.PodRef
	waitUntil        time.Time     // deadline for containers that wait for firstRequestDone
	firstRequestDone chan struct{} // closed once the first request has ended, in success or failure
	renewAt          time.Time     // when to ask again
	delay            time.Duration // current retry delay; 0 after a success
	err              error         // why there are no tokens yet; nil once they have arrived

	tokens nodeproto.PodTokens
	ca     []byte
	caID   string // ID of the CA that signed the tokens
}

func newTokens(cfg Config) *Tokens {
	return &Tokens{
		node:    cfg.Node,
		fetch:   cfg.Client.Tokens,
		changed: cfg.Changed,
		log:     cfg.Log,
		wake:    wakeup.New(),
		pods:    map[types.UID]*podTokens{},
	}
}

// add starts fetching a Pod's tokens, if it needs any.
func (t *Tokens) add(p *corev1.Pod) {
	if !podspec.MountsAccount(p) && len(podspec.ProjectedTokens(&p.Spec)) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pods[p.UID] != nil {
		return
	}
	t.pods[p.UID] = &podTokens{
		ref:              nodeproto.PodRef{Namespace: p.Namespace, Name: p.Name, UID: p.UID},
		waitUntil:        time.Now().Add(firstTokenWait),
		firstRequestDone: make(chan struct{}),
		err:              errNoTokenYet,
	}
	t.wake.Send()
}

func (t *Tokens) remove(uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.pods, uid)
}

// SetServerCA records which CA the servers have now. Tokens signed by another CA are renewed immediately.
func (t *Tokens) SetServerCA(caID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if caID == t.caID {
		return
	}
	t.caID = caID
	for _, entry := range t.pods {
		if t.signedByOtherCA(entry) {
			entry.renewAt = time.Time{}
			t.wake.Send()
		}
	}
}

// signedByOtherCA reports whether a Pod's tokens were signed by a CA other than the one that the servers have
// announced. The caller holds mu.
func (t *Tokens) signedByOtherCA(entry *podTokens) bool { return t.caID != "" && entry.caID != t.caID }

// Wait blocks until the first request for a Pod's tokens has finished, but no longer than firstTokenWait after the
// Pod's arrival.
func (t *Tokens) Wait(ctx context.Context, uid types.UID) {
	t.mu.Lock()
	entry := t.pods[uid]
	t.mu.Unlock()
	if entry == nil {
		return
	}
	select {
	case <-entry.firstRequestDone:
	case <-time.After(time.Until(entry.waitUntil)):
	case <-ctx.Done():
	}
}

// Err returns why the node has no tokens for a Pod yet. It is nil if the node has them, or if the Pod needs none.
func (t *Tokens) Err(uid types.UID) error { return t.get(uid).err }

// get returns a copy of a Pod's podTokens, or the zero value.
func (t *Tokens) get(uid types.UID) podTokens {
	t.mu.Lock()
	defer t.mu.Unlock()
	if entry := t.pods[uid]; entry != nil {
		return *entry
	}
	return podTokens{}
}

// ServiceAccountFiles returns the files of a Pod's runtime.ServiceAccountVolume, or nil if there is no token yet.
func (t *Tokens) ServiceAccountFiles(uid types.UID) []runtime.File {
	entry := t.get(uid)
	if entry.tokens.Mounted == "" {
		return nil
	}
	return []runtime.File{
		{Path: corev1.ServiceAccountRootCAKey, Mode: serviceAccountFileMode, Data: entry.ca},
		{Path: corev1.ServiceAccountNamespaceKey, Mode: serviceAccountFileMode, Data: []byte(entry.ref.Namespace)},
		{Path: corev1.ServiceAccountTokenKey, Mode: serviceAccountFileMode, Data: []byte(entry.tokens.Mounted)},
	}
}

// Run fetches tokens as they become due, until ctx is done.
func (t *Tokens) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		due, next := t.duePods(time.Now())
		if len(due) == 0 {
			t.wake.WaitOr(ctx, time.After(time.Until(next)))
			continue
		}
		resp, err := t.fetch(ctx, nodeproto.TokensRequest{Node: t.node, Pods: due})
		if ctx.Err() != nil {
			break
		}
		if renewed := t.applyResponse(due, &resp, err); len(renewed) > 0 {
			t.changed(renewed)
		}
	}
	return nil
}

// duePods returns the Pods that need new tokens now, and the earliest renewal time of the other Pods.
func (t *Tokens) duePods(now time.Time) (pods []nodeproto.PodRef, next time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next = now.Add(maxTokenAge)
	for _, entry := range t.pods {
		if !entry.renewAt.After(now) {
			pods = append(pods, entry.ref)
		} else if entry.renewAt.Before(next) {
			next = entry.renewAt
		}
	}
	slices.SortFunc(pods, func(a, b nodeproto.PodRef) int { return cmp.Compare(a.UID, b.UID) })
	return pods, next
}

// applyResponse records the outcome of a request, and returns the Pods that got new tokens.
func (t *Tokens) applyResponse(
	requested []nodeproto.PodRef, resp *nodeproto.TokensResponse, fetchErr error,
) (renewed []types.UID) {
	if fetchErr == nil && len(resp.Pods) != len(requested) {
		fetchErr = errors.New("the server's response does not match the requested Pods")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for i, ref := range requested {
		entry := t.pods[ref.UID]
		switch {
		case entry == nil:
			continue
		case fetchErr != nil:
			t.fail(entry, explainNotFound(fetchErr), now)
		case resp.Pods[i].Denied != "":
			t.fail(entry, errors.New(resp.Pods[i].Denied), now)
		default:
			t.renew(entry, resp, resp.Pods[i], now)
			renewed = append(renewed, ref.UID)
		}
		if !wakeup.IsClosed(entry.firstRequestDone) {
			close(entry.firstRequestDone)
		}
	}
	return renewed
}

// renew gives a Pod its new tokens. The caller holds mu.
func (t *Tokens) renew(entry *podTokens, resp *nodeproto.TokensResponse, tokens nodeproto.PodTokens, now time.Time) {
	entry.tokens, entry.err = tokens, nil
	entry.ca, entry.caID = resp.CA, resp.CAFingerprint
	if t.signedByOtherCA(entry) { // the servers disagree about the CA, so one of them is behind
		entry.scheduleRetry(now)
		return
	}
	entry.delay = 0
	entry.renewAt = now.Add(renewAfter(tokens))
}

// fail schedules another request. It logs only persistent failures, since requests for a Pod that is being deleted are
// also rejected. The caller holds mu.
func (t *Tokens) fail(entry *podTokens, err error, now time.Time) {
	if entry.err != nil {
		entry.err = err
	}
	before := entry.delay
	if entry.scheduleRetry(now); entry.delay == maxTokenRetry && before != maxTokenRetry {
		t.log.Warn("cannot renew a Pod's service account token; retrying",
			"pod", entry.ref.Namespace+"/"+entry.ref.Name, "err", err)
	}
}

func (entry *podTokens) scheduleRetry(now time.Time) {
	entry.delay = backoff.Exponential{First: firstRetry, Max: maxTokenRetry}.Next(entry.delay)
	entry.renewAt = now.Add(entry.delay)
}

// renewAfter returns how long tokens are kept: about 80% of the shortest lifetime, as in the kubelet. Jitter spreads
// out the renewals of Pods that started together.
func renewAfter(tokens nodeproto.PodTokens) time.Duration {
	after := maxTokenAge
	for _, token := range tokens.Projected {
		after = min(after, time.Duration(token.Seconds)*time.Second/5*4)
	}
	return after - rand.N(after/20+1)
}

// addToken adds a service account token. As in Kubernetes, if the Pod sets fsGroup, the token is not world-readable.
func (t *projection) addToken(source *corev1.ServiceAccountTokenProjection) {
	spec := nodeproto.TokenSpecOf(source)
	i := slices.IndexFunc(t.tokens, func(token nodeproto.Token) bool { return token.TokenSpec == spec })
	if i < 0 {
		t.errs = append(t.errs, errNoTokenYet)
		return
	}
	var mode *int32
	if security := t.pod.Spec.SecurityContext; security != nil && security.FSGroup != nil {
		mode = new(int32(0o600)) // the runtime adds the group's permission
	}
	t.addFile(source.Path, mode, []byte(t.tokens[i].Value))
}
