// Package engine is the client that all parts of the Docker runtime share: calls with deadlines, the labels and names
// by which a cluster knows its containers, and what is cached about them. Start at Client.
package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/client"
	"k8s.io/utils/lru"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Client is the client of the Docker Engine, limited to one cluster's containers and volumes. If the engine is upgraded
// while the agent runs, it may reject the API version that was negotiated before. Docker's client negotiates only once,
// so reconnect replaces the client when the version changes.
type Client struct {
	host     string
	Cluster  string
	Log      *slog.Logger
	Cache    *inspectCache
	Tracker  *tracker
	Names    nameFiles
	Freezes  runtime.FreezeGate
	Settings atomic.Pointer[Settings] // nil until Info has succeeded

	Foreign ForeignCache

	inspectedImages *lru.Cache // by ID

	mu      sync.Mutex
	client  *client.Client // guarded by mu
	version string         // API version that the engine last reported; guarded by mu
}

// CheckHost returns an error if host is not a valid address of an engine. It does not connect to it.
func CheckHost(host string) error {
	cli, err := newClient(host)
	if err != nil {
		return err
	}
	return cli.Close()
}

// HasCluster reports whether the engine at host has a container of the cluster with this id.
func HasCluster(ctx context.Context, host, id string) (bool, error) {
	found, err := findCluster(ctx, host, LabelCluster+"="+id)
	return found != "", err
}

// AnyCluster returns the id of a cluster that has a container on the engine at host, or "".
func AnyCluster(ctx context.Context, host string) (string, error) {
	return findCluster(ctx, host, LabelCluster)
}

// findCluster returns the cluster id of a container that matches a label filter, or "".
func findCluster(ctx context.Context, host, label string) (string, error) {
	cli, err := newClient(host)
	if err != nil {
		return "", err
	}
	defer cli.Close()
	ctx, endCall := BeginCall(ctx, ReadTimeout, "list containers")
	options := container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", label))}
	containers, err := cli.ContainerList(ctx, options)
	if err := endCall(err); err != nil || len(containers) == 0 {
		return "", err
	}
	return containers[0].Labels[LabelCluster], nil
}

// Ping checks that the engine at host responds. "" means the default.
func Ping(ctx context.Context, host string) error {
	cli, err := newClient(host)
	if err != nil {
		return err
	}
	defer cli.Close()
	ctx, endCall := BeginCall(ctx, ShortTimeout, "ping the engine")
	_, err = cli.Ping(ctx)
	return endCall(err)
}

func newClient(host string) (*client.Client, error) {
	options := []client.Opt{client.WithAPIVersionNegotiation(), client.FromEnv}
	if host != "" {
		options[1] = client.WithHost(host)
	}
	cli, err := client.NewClientWithOpts(options...)
	if err != nil {
		host = cmp.Or(host, os.Getenv(client.EnvOverrideHost))
		return nil, fmt.Errorf("docker host %q: %w: expected an address like unix:///var/run/docker.sock", host, err)
	}
	return cli, nil
}

// New does not connect yet. An empty host means the default.
func New(host, cluster, dataDir string, log *slog.Logger) (*Client, error) {
	cli, err := newClient(host)
	return &Client{
		host:    host,
		Cluster: cluster,
		Log:     log,
		Cache:   newInspectCache(),
		Tracker: loadTracker(dataDir, cluster),
		Names:   nameFiles{Dir: filepath.Join(dataDir, namesDir)},
		client:  cli,

		inspectedImages: lru.New(maxInspectedImages),
	}, err
}

// API returns the current client.
func (e *Client) API() *client.Client {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.client
}

// Reconnect replaces the client if the engine's API version has changed. Calls that use the old client can finish.
func (e *Client) Reconnect(ctx context.Context) error {
	ctx, cancel := WithTimeout(ctx, ReadTimeout, "ping")
	defer cancel()
	next, err := newClient(e.host)
	if err != nil {
		return err
	}
	ping, err := next.Ping(ctx)
	if err == nil && ping.APIVersion == "" {
		err = errors.New("the engine did not report its API version")
	}
	if err != nil {
		return errors.Join(CauseOr(ctx, err), next.Close())
	}
	next.NegotiateAPIVersionPing(ping)
	e.mu.Lock()
	if ping.APIVersion != e.version {
		e.version, e.client, next = ping.APIVersion, next, e.client
	}
	e.mu.Unlock()
	return next.Close() // next is now the old client, unless the version is unchanged
}

const (
	// ReadTimeout bounds calls that change nothing, so that a hung engine does not hang its caller. It is long,
	// because an engine that is slow after a boot would not be any faster on a retry.
	ReadTimeout = time.Minute
	// ShortTimeout bounds waits that do not depend on the engine's speed, or that may fail without harm.
	ShortTimeout = 5 * time.Second
	// ChangeTimeout bounds calls that change something. When 50 Pods start on 2 cores, one start can take 10 s.
	ChangeTimeout = time.Minute
)

// WithTimeout limits the time of a call to the engine. The context's cause names the call that took too long.
func WithTimeout(ctx context.Context, limit time.Duration, operation string) (context.Context, context.CancelFunc) {
	errTimeout := fmt.Errorf("%s: %w within %s", operation, runtime.ErrUnresponsive, limit)
	return context.WithTimeoutCause(ctx, limit, errTimeout)
}

// BeginCall limits the time of a single call to the engine. endCall must follow: it takes the call's error, releases
// the context, and returns the error with the operation as its prefix, or nil.
func BeginCall(
	ctx context.Context, limit time.Duration, operation string,
) (_ context.Context, endCall func(error) error) {
	ctx, cancel := WithTimeout(ctx, limit, operation)
	return ctx, func(err error) error {
		defer cancel()
		if err == nil {
			return nil
		}
		return fmt.Errorf("%s: %w", operation, CauseOr(ctx, err))
	}
}

// CauseOr returns ctx's cause in place of err if ctx has ended. It returns nil if err is nil.
func CauseOr(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// IgnoreNotFound returns nil if the error means that the container or volume does not exist.
func IgnoreNotFound(err error) error {
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// Info returns what `docker info` shows.
func (e *Client) Info(ctx context.Context) (system.Info, error) {
	ctx, endCall := BeginCall(ctx, ReadTimeout, "docker info")
	engine, err := e.API().Info(ctx)
	return engine, endCall(err)
}

// Settings holds settings of the engine, as of the last call to Info.
type Settings struct {
	Root               string // the engine's data directory
	ImageDir           string // on the disk with the images
	LogDriver          string // the default log driver
	HasContainerdStore bool   // images are in containerd's image store
	HasSELinux         bool
	AddressPool        netip.Prefix // the first of default-address-pools; zero if there is none
}

// CurrentSettings returns the engine's settings, or the zero value if Info has not succeeded yet.
func (e *Client) CurrentSettings() Settings {
	return ptr.Deref(e.Settings.Load(), Settings{})
}

// AddressPool returns that of the current Settings.
func (e *Client) AddressPool() netip.Prefix { return e.CurrentSettings().AddressPool }

// FirstAddressPool returns the first of default-address-pools, or zero.
func FirstAddressPool(engine *system.Info) (pool netip.Prefix) {
	if len(engine.DefaultAddressPools) > 0 {
		pool, _ = netip.ParsePrefix(engine.DefaultAddressPools[0].Base) // the engine has checked it
	}
	return pool
}
