package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/manifest/fetch"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// downloadWait is how long a load waits for hosts. Downloads then continue while the branch is polled again, so a
// host that hangs does not block the next commit.
const downloadWait = 2 * time.Second

// oldNodeTimeout is how long a rebuild waits for pins before it chooses versions again. A reboot takes less time.
const oldNodeTimeout = 2 * time.Minute

// downloader fetches the inputs of the branch's head in the background. The zero value is ready to use.
type downloader struct {
	config  Config
	running sync.WaitGroup

	mu        sync.Mutex
	commit    plumbing.Hash        // guarded by mu, like the fields below
	client    remote.Fetcher       // for this commit
	downloads map[string]*download // by input, Secrets and pin
}

// download is one attempt to fetch an input. Its result is valid once done is closed.
type download struct {
	done     chan struct{}
	cancel   context.CancelFunc
	attempt  int
	previous error // of the attempt before

	result  remote.Download
	err     error
	retryAt time.Time // zero unless the host is down
}

// switchTo abandons the downloads of an earlier commit.
func (d *downloader) switchTo(commit plumbing.Hash) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.commit == commit {
		return
	}
	for _, old := range d.downloads {
		old.cancel()
	}
	d.commit, d.client = commit, d.config.newServerFetcher(d.config.Loader.Network())
	d.downloads = map[string]*download{}
}

// start returns the download of a request. It starts one if there is none, or if a retry is due.
func (d *downloader) start(ctx context.Context, request remote.Request, wake chan<- struct{}) *download {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := fmt.Sprint(request.Key(), request.Input().Secrets)
	if request.Pin != nil { // during a rebuild, a node may report it after a download has begun
		key += request.Pin.Digest
	}
	next := &download{done: make(chan struct{}), attempt: 1}
	if old := d.downloads[key]; old != nil {
		if !old.isDue() {
			return old
		}
		next.attempt, next.previous = old.attempt+1, old.err
	}
	ctx, next.cancel = context.WithCancel(ctx)
	d.downloads[key] = next
	client := d.client
	d.running.Go(func() {
		defer next.cancel()
		next.result, next.err = client.Fetch(ctx, request)
		if isHostError(next.err) {
			next.retryAt = time.Now().Add(remoteBackoff.Delay(next.attempt))
		}
		close(next.done)
		wakeup.Send(wake)
	})
	return next
}

// hasDelivered reports whether the commit has needed downloads, and waits for none of them.
func (d *downloader) hasDelivered() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, one := range d.downloads {
		if !one.isDone() || isHostError(one.err) {
			return false
		}
	}
	return len(d.downloads) > 0
}

func (d *download) isDone() bool {
	select {
	case <-d.done:
		return true
	default:
		return false
	}
}

func (d *download) isDue() bool {
	return d.isDone() && !d.retryAt.IsZero() && !time.Now().Before(d.retryAt)
}

func isHostError(err error) bool { return errors.As(err, new(*fetch.HostError)) }

// headInputs returns the Fetcher for one load of the head. Downloads last as long as term.
func (f *follower) headInputs(term context.Context, tip head) remote.Fetcher {
	f.downloader.switchTo(tip.hash)
	view := f.store.View()
	deadline := sync.OnceValue(func() time.Time { return time.Now().Add(downloadWait) })
	return storedInputs{view, fetcherFunc(func(ctx context.Context, request remote.Request) (remote.Download, error) {
		if request.Pin == nil && awaitsOldNode(view, time.Since(f.startedAt)) {
			reason := fmt.Sprintf("the cluster is being rebuilt, and waits up to %s for an old node that knows "+
				"the version of %s", oldNodeTimeout, request.ShortName())
			return remote.Download{}, &fetch.HostError{Host: remote.HostOf(request.URL), Reason: reason}
		}
		request.Secrets = readSecrets(ctx, view, request.Secrets)
		d := f.downloader.start(term, request, f.wake)
		select {
		case <-d.done:
		case <-time.After(time.Until(deadline())):
		case <-ctx.Done():
			return remote.Download{}, context.Cause(ctx)
		}
		if d.isDone() {
			return d.result, d.err
		}
		slow := &fetch.HostError{Host: remote.HostOf(request.URL), Reason: "the download has not finished yet"}
		return remote.Download{}, cmp.Or(d.previous, error(slow))
	})}
}

// awaitsOldNode reports whether a cluster that is being rebuilt may still learn its pins from a node. A node that has
// reported Pods has reported its pins, too.
func awaitsOldNode(r state.Reader, waited time.Duration) bool {
	cluster := tables.Cluster(r)
	if cluster == nil || cluster.Status.Revision != "" || !object.IsRecovering(cluster) || waited >= oldNodeTimeout {
		return false
	}
	for pod := range state.List[*corev1.Pod](r, "") {
		if node, ok := state.Get[*corev1.Node](r, state.Key{Name: pod.Spec.NodeName}); ok && object.NodeJoined(node) {
			return false
		}
	}
	return true
}

// readSecrets returns Secrets that stay valid after the load. It takes those that Git does not declare from the store,
// where an ExternalSecret may have created them.
func readSecrets(ctx context.Context, view state.Reader, secrets []*remote.Secret) (read []*remote.Secret) {
	for _, secret := range secrets {
		if secret == nil {
			continue
		}
		copied := liveSecret(view, secret.Namespace+"/"+secret.Name)
		if data := secret.Data(ctx); data != nil {
			copied.Data = func(context.Context) map[string][]byte { return data }
		}
		read = append(read, copied)
	}
	return read
}

// awaitHost records that the head waits for a host, and returns the time until the next attempt.
func (f *follower) awaitHost(ctx context.Context, tip head, down *fetch.HostError) time.Duration {
	f.failures = 0
	waiting := &object.WaitingCommit{Commit: tip.hash.String(), Host: down.Host, Reason: sanitizeText(down.Reason)}
	waiting.Since = *timestamp(time.Now())
	err := f.updateStatus(ctx, func(status *object.ClusterStatus) {
		if old := status.Waiting; old != nil && old.Commit == waiting.Commit {
			waiting.Since = old.Since
		}
		isRecorded := status.Error == "" && status.Waiting != nil && *status.Waiting == *waiting
		if isRecorded || status.Level < object.RemoteLevel {
			return
		}
		f.log.Warn("commit has to wait", "commit", shortHash(tip.hash), "err", down)
		status.Error, status.ErrorAt = "", nil
		status.Waiting = waiting
	})
	if err != nil {
		f.log.Debug("record the waiting commit", "err", err)
	}
	wait := min(max(remoteBackoff.First, time.Since(waiting.Since.Time)/4), f.PollInterval())
	if f.isLocal() {
		return min(wait, localPollInterval)
	}
	return wait
}
