package fetch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// User is the remote.Fetcher of a client command. It tries a host that is down only once, and reports it as an Error.
type User struct {
	Dir      string           // caches what is fetched; "" for no cache
	Offline  bool             // use only the cache
	Refresh  bool             // only write to the cache
	Pins     remote.Pins      // the versions that a cluster has; see Fetch
	Verify   bool             // online, the cache answers only for Pins: a version may be published anew
	Progress func(remote.Ref) // is called before each download; may be nil
	Rule     netguard.Rule    // limits the addresses
	Clone    Clone            // must be set before the first fetch

	once   sync.Once
	client Client
	down   sync.Map // errors, by host
	fresh  sync.Map // the keys that this User has downloaded
}

// Fetch implements remote.Fetcher. The cache answers for a version that is pinned or exact. It answers for a range or
// a branch only if the host cannot be asked. An input in Pins exists, so a failure to get it is always Unavailable.
func (u *User) Fetch(ctx context.Context, request remote.Request) (remote.Download, error) {
	u.setUp()
	known := u.Pins.Find(request)
	request.Pin = cmp.Or(request.Pin, known)
	cached, ok := u.read(request.Key())
	ok = ok && (request.Pin == nil || request.Pin.Resolved == cached.Resolved && request.Pin.Source == cached.Source)
	_, isFresh := u.fresh.Load(request.Key())
	isVerified := isFresh && request.Type == remote.Git
	if u.Verify && !u.Offline && !isVerified {
		ok = ok && known != nil && (known.Source != "" || known.Digest == cached.Digest)
	}
	isExact := cached.Resolved == request.Version && request.Type == remote.Chart ||
		cached.Source == request.Revision && cached.Source != ""
	if ok && (request.Pin != nil || isExact) {
		return cached, nil
	}
	download, err := u.download(ctx, request)
	failure, isFailure := remote.AsError(err)
	isUnavailable := isFailure && failure.Code == object.CodeUnavailable
	switch {
	case err == nil:
		u.write(ctx, request.Key(), download)
		u.fresh.Store(request.Key(), true)
	case isUnavailable && ok:
		return cached, nil
	case isFailure && !isUnavailable && known != nil:
		err = remote.Unavailable(remote.HostOf(request.URL), failure.Message)
	}
	return download, err
}

func (u *User) setUp() {
	u.once.Do(func() {
		u.client.UserConfig, u.client.Rule = true, u.Rule
		u.client.clone = u.Clone
	})
}

func (u *User) download(ctx context.Context, request remote.Request) (remote.Download, error) {
	host := remote.HostOf(request.URL)
	if u.Offline {
		return remote.Download{}, remote.Unavailable(host, "its inputs are not locked, and --offline is set")
	}
	if err, isDown := u.down.Load(host); isDown {
		return remote.Download{}, err.(error)
	}
	if u.Progress != nil && request.Type != imageType {
		u.Progress(request.Ref)
	}
	download, err := u.client.Fetch(ctx, request)
	if down, ok := errors.AsType[*HostError](err); ok {
		first, _ := u.down.LoadOrStore(host, remote.Unavailable(host, down.Reason))
		return download, first.(error)
	}
	return download, err
}

// read returns a cached Download. A file of the cache holds a line of JSON, and then the bytes.
func (u *User) read(key string) (remote.Download, bool) {
	if u.Dir == "" || u.Refresh {
		return remote.Download{}, false
	}
	text, _ := os.ReadFile(filepath.Join(u.Dir, key)) // a missing file fails the check below
	header, data, _ := strings.Cut(string(text), "\n")
	var pin object.RemoteInput
	_ = json.Unmarshal([]byte(header), &pin)
	download := remote.NewDownload(pin.Resolved, pin.Source, []byte(data))
	return download, download.Digest == pin.Digest
}

// write caches a Download. It ignores errors: read detects a damaged file, and the command works without a cache.
func (u *User) write(ctx context.Context, key string, d remote.Download) {
	if u.Dir == "" || os.MkdirAll(u.Dir, 0o700) != nil {
		return
	}
	header, _ := json.Marshal(object.RemoteInput{Key: key, Resolved: d.Resolved, Source: d.Source, Digest: d.Digest})
	data, _ := d.Read(ctx)
	_ = os.WriteFile(filepath.Join(u.Dir, key), append(append(header, '\n'), data...), 0o600)
}
