// Package docker runs Pods on a Docker Engine. It is the real runtime.Runtime and the only importer of Docker's client.
// A Pod consists of a sandbox container, which holds the network namespace that podnet connects, and one container per
// attempt of each of the Pod's containers. Containers are identified by their labels; their names are only for people.
// Anything without the cluster's label is never touched. All state is in the engine, except for a file that says which
// images Mainstay has pulled. Start at Runtime.EnsureSandbox.
package docker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	goruntime "runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/podnet"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/storage"
	"github.com/mainstay-cluster/mainstay/node/usage"
)

const (
	// readTimeout bounds calls that change nothing, so that a hung engine does not hang its caller.
	readTimeout = 5 * time.Second
	// changeTimeout bounds calls that change something. When 50 Pods start on 2 cores, one start can take 10 s.
	changeTimeout = time.Minute
)

// Config configures a Runtime.
type Config struct {
	Cluster string     // the cluster's id; containers of other clusters are left alone
	Host    string     // engine address, like $DOCKER_HOST; if empty, that variable or Docker's default
	DataDir string     // the directory for volumes and files of Pods
	NodeIP  netip.Addr // reported as the address of Pods on the host's network; may be zero
	Log     *slog.Logger
	// RegistryConfig is a file with the node's credentials for registries; see logins.Node.
	RegistryConfig string
	Program        string // the static executable that routers run; defaults to this program
	// Root is the directory in whose proc and sys GPUs, huge pages and their limits are found. It defaults to /.
	Root string
}

// Runtime implements runtime.Runtime.
type Runtime struct {
	config  Config
	engine  *engine
	pause   pauseImage
	known   *memory
	pulled  *pulledImages
	listing singleflight.Group          // of images, before a pull
	facts   atomic.Pointer[engineFacts] // nil until Info has succeeded
	meter   *usage.Meter
	pods    keyedMutex // by uid: only one call at a time changes a Pod's sandbox
	devices keyedMutex // by resource name: only one Pod at a time reserves devices
	oom     oomHost
	volumes *storage.Store
	// volumeLocks has a lock for each volume, so that none is mounted and erased at the same time.
	volumeLocks keyedMutex
	program     func() (string, error)
	self        string       // random; unique for this Runtime
	execs       atomic.Int64 // commands run so far
	underWay    sync.Map     // the marks of commands that are still running

	mu      sync.Mutex
	network *podnet.Network // guarded by mu; cannot connect Pods before Configure
	given   runtime.Network // guarded by mu; as last passed to Configure
	ready   bool            // guarded by mu; Configure was called
	peers   []podnet.Peer   // guarded by mu; as last passed to SetPeers
	peered  bool            // guarded by mu; SetPeers was called
}

var _ runtime.Runtime = (*Runtime)(nil)

// New returns a runtime. The engine need not be running yet. Close the runtime after use.
func New(config Config) (*Runtime, error) {
	dir, err := filepath.Abs(config.DataDir) // the engine accepts only absolute paths
	if err != nil {
		return nil, err
	}
	config.DataDir = dir
	if config.Program == "" {
		config.Program = ownProgram
	}
	if config.Root == "" {
		config.Root = "/"
	}
	oom, err := findOOMHost()
	if err != nil {
		return nil, err
	}
	engine, err := openEngine(config.Host)
	if err != nil {
		return nil, err
	}
	pause, err := newPauseImage(goruntime.GOARCH)
	if err != nil {
		return nil, err
	}
	network, err := podnet.Open(podnet.Config{Cluster: config.Cluster})
	if err != nil {
		return nil, err
	}
	return &Runtime{
		config:  config,
		engine:  engine,
		pause:   pause,
		network: network,
		known:   newMemory(),
		pulled:  loadPulled(dir, config.Log),
		oom:     oom,
		meter:   usage.New("/"),
		volumes: storage.New(filepath.Join(dir, VolumesDir, config.Cluster)),
		program: sync.OnceValues(func() (string, error) { return hashOf(config.Program) }),
		self:    rand.Text(),
	}, nil
}

// Close releases connections. Pods keep running.
func (r *Runtime) Close() error {
	r.net().Close()
	return r.cli().Close()
}

// Configure implements runtime.Runtime. It repairs the network of existing Pods.
func (r *Runtime) Configure(ctx context.Context, network runtime.Network) error {
	if !network.PodCIDR.IsValid() {
		return errors.New("the Pod address range is empty")
	}
	if err := r.openNetwork(network); err != nil {
		return err
	}
	return errors.Join(r.RepairNetwork(ctx), r.connectPeers(ctx))
}

// SetPeers makes the Pods of exactly these nodes reachable from here; the list includes this node. If it is called
// before Configure, it takes effect when Configure is called. See podnet.Network.SetPeers for the errors.
func (r *Runtime) SetPeers(ctx context.Context, peers []podnet.Peer) error {
	r.mu.Lock()
	r.peers = peers
	r.peered = true
	r.mu.Unlock()
	return r.connectPeers(ctx)
}

// Plug connects a network namespace that belongs to no Pod in the same way as a Pod's, and returns its address. See
// podnet.Sandbox for the key. The connection ends with the namespace.
func (r *Runtime) Plug(ctx context.Context, key, netns string) (netip.Addr, error) {
	network, err := r.configuredNet()
	if err != nil {
		return netip.Addr{}, err
	}
	return network.Plug(ctx, podnet.Sandbox{Key: key, NetNS: netns})
}

// PodInterface returns the name of the network interface through which this node reaches its own Pods.
func (r *Runtime) PodInterface() string { return r.net().Name() }

// connectPeers passes the peers to the network, once both are known.
func (r *Runtime) connectPeers(ctx context.Context) error {
	r.mu.Lock()
	network := r.network
	peers := r.peers
	due := r.ready && r.peered
	r.mu.Unlock()
	if !due {
		return nil
	}
	return network.SetPeers(ctx, peers)
}

// openNetwork switches to another network, unless it is already in use.
func (r *Runtime) openNetwork(network runtime.Network) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ready && r.given == network {
		return nil
	}
	opened, err := podnet.Open(podnet.Config{
		Cluster: r.config.Cluster,
		Pods:    network.PodCIDR,
		Local:   network.ClusterCIDR,
	})
	if err != nil {
		return err
	}
	// The old network stays open for calls that are using it. It holds one socket.
	r.network = opened
	r.given = network
	r.ready = true
	return nil
}

// net returns the network, which may not be able to connect Pods yet.
func (r *Runtime) net() *podnet.Network {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.network
}

// configuredNet returns the network, or runtime.ErrNotConfigured if it cannot connect Pods yet.
func (r *Runtime) configuredNet() (*podnet.Network, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ready {
		return nil, runtime.ErrNotConfigured
	}
	return r.network, nil
}

// RepairNetwork implements runtime.Runtime. It runs a few programs, which takes a tenth of a second.
func (r *Runtime) RepairNetwork(ctx context.Context) error {
	network, err := r.configuredNet()
	if err != nil {
		return err
	}
	pods, err := r.Pods(ctx)
	if err != nil {
		return err
	}
	var ports []podnet.Sandbox
	for _, p := range pods {
		if p.Sandbox.Running && !p.Pod.Spec.HostNetwork {
			ports = append(ports, podnet.Sandbox{Key: p.Sandbox.ID, HostPorts: hostPorts(p.Pod)})
		}
	}
	return network.Sync(ctx, ports)
}

// Cleanup removes every Pod and router of the cluster, its network and the sandbox image from the host. The images of
// Pods stay, because other programs may use them. Volumes that outlive Pods stay with their data.
func (r *Runtime) Cleanup(ctx context.Context) error {
	pods, err := r.Pods(ctx)
	if err != nil {
		return err
	}
	errs := []error{r.removeRouters(ctx, labelRouter), os.RemoveAll(filepath.Join(r.config.DataDir, bindingsDir))}
	errs = append(errs, r.dropRecords(ctx))
	for _, p := range pods {
		errs = append(errs, r.RemovePod(ctx, p.Pod.UID))
	}
	errs = append(errs, r.removeAccounts(), r.forgetShares(ctx))
	return errors.Join(append(errs, r.volumes.Release(ctx), r.net().Cleanup(ctx), r.removePause(ctx),
		os.RemoveAll(r.RouterDir()), os.RemoveAll(filepath.Join(r.config.DataDir, programsDir)))...)
}

const podsDir = "pods"

// VolumesDir is the directory in Config.DataDir for volumes that outlive Pods, with a subdirectory per cluster.
const VolumesDir = "volumes"

// VolumesDir returns the directory of this cluster's volumes.
func (r *Runtime) VolumesDir() string {
	return filepath.Join(r.config.DataDir, VolumesDir, r.config.Cluster)
}

// podDir returns the directory that holds all of a Pod's state outside the engine.
func (r *Runtime) podDir(uid string) (string, error) {
	if uid == "." || !filepath.IsLocal(uid) || filepath.Base(uid) != uid {
		return "", fmt.Errorf("the Pod's uid %q cannot name a directory", uid)
	}
	return filepath.Join(r.config.DataDir, podsDir, uid), nil
}

// within limits the time of a call to the engine. The context's cause names the call that took too long.
func within(ctx context.Context, limit time.Duration, doing string) (context.Context, context.CancelFunc) {
	tooLong := fmt.Errorf("%s: the Docker Engine did not answer within %s", doing, limit)
	return context.WithTimeoutCause(ctx, limit, tooLong)
}

// because returns ctx's cause in place of err if ctx has ended. It returns nil if err is nil.
func because(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func podName(p *corev1.Pod) string { return p.Namespace + "/" + p.Name }

// keyedMutex provides a mutex for each key. The mutex exists only while a goroutine holds it or waits for it.
type keyedMutex struct {
	mu    sync.Mutex
	locks map[string]*keyLock
}

type keyLock struct {
	sync.Mutex
	users int // goroutines that hold it or wait for it
}

// lock locks the mutex of a key and returns the function that unlocks it.
func (k *keyedMutex) lock(key string) func() {
	k.mu.Lock()
	if k.locks == nil {
		k.locks = map[string]*keyLock{}
	}
	l := k.locks[key]
	if l == nil {
		l = &keyLock{}
		k.locks[key] = l
	}
	l.users++
	k.mu.Unlock()
	l.Lock()
	return func() {
		l.Unlock()
		k.mu.Lock()
		defer k.mu.Unlock()
		if l.users--; l.users == 0 {
			delete(k.locks, key)
		}
	}
}
