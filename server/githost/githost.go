// Package githost serves the cluster's own Git repository over HTTPS, with tokens for authentication. Every server
// serves clones and fetches. Followers forward pushes to the leader. A push to the branch that the cluster follows
// succeeds only if the cluster would accept the commit. Start at Host.ServeHTTP.
package githost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/server/join"
)

// Path is the URL path of the repository on every server.
const Path = "/cluster.git/"

// URL returns the address of the repository on a server at host:port.
func URL(address string) string { return "https://" + address + strings.TrimSuffix(Path, "/") }

// ClientSetting makes Git avoid HTTP/2. With libcurl 7.84 to 8.4, a push of over 1 MiB can hang or fail when flow
// control delays its last bytes.
const ClientSetting = "http.version=HTTP/1.1"

// CloneCommand returns the command that clones the repository from a server at host:port. caFile is a file with the
// CA's certificates; Git saves its path in the clone's configuration. The command also sets GIT_SSL_CAINFO, because an
// existing value of that variable would override http.sslCAInfo.
func CloneCommand(caFile, address string) string {
	url := URL(address)
	if strings.Contains(url, "[") { // shells read the brackets of an IPv6 address as a pattern
		url = "'" + url + "'"
	}
	return fmt.Sprintf("GIT_SSL_CAINFO=%[1]s git clone -c http.sslCAInfo=%[1]s -c %s %s", caFile, ClientSetting, url)
}

// Config configures a Host. All fields are required except Branch.
type Config struct {
	Origin *origin.Origin
	Log    *slog.Logger
	// Branch is the branch that the cluster is configured to follow. If it is "", the first push decides.
	Branch string

	Authenticate func(password string) (join.GitUser, error)
	ReadIndex    func(context.Context) error // waits until the store has every acknowledged write
	// Leader returns the leader's address, or "" if this server is the leader. Peers forwards requests to that address.
	Leader func(context.Context) (address string, err error)
	Peers  http.RoundTripper

	Validate func(context.Context, gitsync.Proposal) (gitsync.DryRunResult, error)
	Predict  func(context.Context, gitsync.DryRunResult) (effect.Report, error)
}

// Host is an http.Handler for Path. Create one with New.
type Host struct {
	Config
	fetches *semaphore.Weighted
	pushes  *semaphore.Weighted
	writing *semaphore.Weighted // serializes validating and writing pushes
}

// Limits on concurrent clones and pushes. Further requests wait. A push may need as much memory as the whole
// repository.
const (
	maxFetches = 32
	maxPushes  = 4
)

// New returns a Host.
func New(c Config) *Host {
	return &Host{
		Config:  c,
		fetches: semaphore.NewWeighted(maxFetches),
		pushes:  semaphore.NewWeighted(maxPushes),
		writing: semaphore.NewWeighted(1),
	}
}

// The services of Git's protocol.
const (
	uploadPack  = "git-upload-pack"  // clone and fetch
	receivePack = "git-receive-pack" // push
)

// serviceOf returns the service that a request is for, and whether the request only discovers references. service is ""
// if the request is not a Git request.
func serviceOf(r *http.Request) (service string, isDiscovery bool) {
	subpath := strings.TrimPrefix(r.URL.Path, Path)
	switch {
	case r.Method == http.MethodGet && subpath == "info/refs":
		service, isDiscovery = r.URL.Query().Get("service"), true
	case r.Method == http.MethodPost:
		service = subpath
	}
	if service != uploadPack && service != receivePack {
		return "", false
	}
	return service, isDiscovery
}

// ServeHTTP implements http.Handler. Git shows the body of an error response to the user.
func (h *Host) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	service, isDiscovery := serviceOf(r)
	if service == "" {
		http.Error(w, "this is the cluster's Git repository: git clone "+URL(r.Host), http.StatusNotFound)
		return
	}
	user, err := h.authenticate(r)
	if err != nil {
		w.Header().Set("WWW-Authenticate", `Basic realm="the cluster's repository; the password is a token"`)
		http.Error(w, err.Error(), http.StatusUnauthorized)
		return
	}
	if service == receivePack {
		if !user.MayPush {
			text := fmt.Sprintf("token %s is read-only: to push, "+
				"create a token on a server with `mainstay token create --role push`", user.Token)
			http.Error(w, text, http.StatusForbidden)
			return
		}
		if h.forward(w, r) {
			return
		}
	}
	w.Header().Set("Cache-Control", "no-cache")
	switch {
	case isDiscovery:
		err = h.advertiseRefs(w, r, service)
	case service == uploadPack:
		err = h.serveUploadPack(w, r)
	default:
		err = h.serveReceivePack(w, r, user)
	}
	if err != nil && r.Context().Err() == nil {
		h.Log.Debug("git request failed", "service", service, "token", user.Token, "err", err)
	}
}

// authenticate returns the user of the request's token. Before it rejects a token, it waits for this server to catch up
// with the leader, because the token may be newer than this server's state.
func (h *Host) authenticate(r *http.Request) (join.GitUser, error) {
	_, password, _ := r.BasicAuth()
	user, err := h.Authenticate(password)
	if err == nil || password == "" {
		return user, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
	defer cancel()
	_ = h.ReadIndex(ctx) // without a quorum, this server's state decides
	return h.Authenticate(password)
}

// forwardedHeader marks a request that another server has forwarded. Such a request is not forwarded again: two servers
// that each believe the other is the leader would loop forever.
const forwardedHeader = "Mainstay-Passed-On"

// forward proxies a request to the leader. It returns false, and does nothing, if this server is the leader.
func (h *Host) forward(w http.ResponseWriter, r *http.Request) bool {
	leader, err := h.Leader(r.Context())
	switch {
	case err == nil && leader == "":
		return false
	case err == nil && r.Header.Get(forwardedHeader) != "":
		err = errors.New("the leader has just changed: push again")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return true
	}
	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "https", Host: leader})
			p.Out.Header.Set(forwardedHeader, "1")
		},
		Transport:     h.Peers,
		FlushInterval: -1, // stream progress messages without buffering
		ErrorLog:      slog.NewLogLogger(h.Log.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			text := fmt.Sprintf("the leader at %s did not respond: %v: fetch, and push again", leader, err)
			http.Error(w, text, http.StatusBadGateway)
		},
	}
	proxy.ServeHTTP(w, r)
	return true
}

// catchUpTimeout bounds how long a request waits for this server to catch up. After that, the request is served from
// the local state. If the other servers are lost, that state may be the only copy left.
const catchUpTimeout = 6 * time.Second

// openRepository returns the repository, after trying to catch up with the leader.
func (h *Host) openRepository(ctx context.Context) (*origin.Repository, error) {
	readCtx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := h.ReadIndex(readCtx); err != nil {
		h.Log.Warn("serving a possibly stale repository", "err", err)
	}
	return h.Origin.Open()
}
