// Package build builds images on a Docker Engine, exports and imports them, and prunes their cache. Start at Builder.
package build

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/versions"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/buildkit"
	"github.com/mainstay-cluster/mainstay/node/buildkit/localsource"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/docker/images"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/network/iptables"
	"github.com/mainstay-cluster/mainstay/node/registryauth"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// minBuildCgroupAPIVersion is that of Docker Engine 23, the first whose BuildKit accepts a cgroup for a build.
	minBuildCgroupAPIVersion = "1.42"
	// minSourcePolicyAPIVersion is that of Docker Engine 24, the first whose BuildKit enforces a source policy.
	minSourcePolicyAPIVersion = "1.43"
	// MinGRPCAPIVersion is the first that serves gRPC on the socket, and deprecates the endpoints for it.
	MinGRPCAPIVersion = "1.53"
	// pruneTimeout is long because the engine measures each new record of the cache, file by file.
	pruneTimeout = 10 * time.Minute
)

// Builder builds images, copies them, and removes what that leaves behind.
type Builder struct {
	engine  *engine.Client
	images  *images.Manager
	helpers *helper.Containers
	state   *buildState
	owner   string // tells this agent's cgroup and cache records from those of another agent on the host
	dataDir string
	root    string

	incoming sync.Map     // the temporary names that are in use
	checking sync.Mutex   // there is only one container that checks an image
	building sync.RWMutex // shared by builds, and exclusive while the cache is pruned
	firewall firewallChains
	contexts localsource.Cache
	running  runningBuilds
}

// New returns a Builder that keeps its state in dataDir. root is the parent of the host's sys directory.
func New(e *engine.Client, known *images.Manager, helpers *helper.Containers, dataDir, root string) *Builder {
	return &Builder{
		engine:  e,
		images:  known,
		helpers: helpers,
		state:   loadBuildState(dataDir, e.Log),
		owner:   "mainstay-build-" + helper.SHA256Hex([]byte(e.Cluster + " " + dataDir))[:12],
		dataDir: dataDir,
		root:    root,
	}
}

// BuildKit returns a client, which the caller closes. It has the only code that knows how BuildKit is reached.
func BuildKit(ctx context.Context, e *engine.Client) *buildkit.Client {
	ctx, cancel := engine.WithTimeout(ctx, engine.ReadTimeout, "connect to BuildKit")
	defer cancel()
	ping, err := e.API().Ping(ctx) // the client's own version may be lower
	if err == nil && !versions.LessThan(ping.APIVersion, MinGRPCAPIVersion) {
		client := buildkit.NewClient(e.API().Dialer())
		if client.Responds(ctx) { // a proxy in front of the socket may not speak HTTP/2
			return client
		}
		client.Close()
	}
	return buildkit.NewLegacyClient(func(ctx context.Context, path string, header http.Header) (net.Conn, error) {
		ctx, endCall := engine.BeginCall(ctx, engine.ReadTimeout, "connect to BuildKit")
		conn, err := e.API().DialHijack(ctx, path, "h2c", header)
		return conn, endCall(err)
	})
}

// Build implements runtime.Engine. If another cluster has the name, as the original of a drill has, the build only
// shows that it works.
func (b *Builder) Build(ctx context.Context, c runtime.BuildConfig) (string, error) {
	b.building.RLock()
	defer b.building.RUnlock()
	present, err := b.engine.InspectImage(ctx, c.Image)
	if err != nil && !cerrdefs.IsNotFound(err) {
		return "", err
	}
	if err == nil && present.Config != nil && b.isOwn(c.Image, present.Config.Labels) {
		return b.configDigest(ctx, present.ID)
	}
	temporary, release := b.temporaryName(ctx)
	defer release()
	files, err := b.contexts.Open(ctx, &c, b.dataDir)
	if err != nil {
		return "", engine.CauseOr(ctx, err)
	}
	defer files.Close()
	var built buildkit.Image
	solve := func(ctx context.Context) (err error) {
		built, err = b.solve(ctx, &c, files, temporary)
		return err
	}
	if c.Firewall != nil {
		err = b.behindFirewall(ctx, c.Firewall, solve)
	} else {
		err = solve(ctx)
	}
	if err != nil {
		return "", engine.CauseOr(ctx, err)
	}
	b.contexts.Keep(files)
	return b.publish(ctx, built.ID, c.Image, imageContent{Digest: built.ConfigDigest})
}

// solve builds an image under a temporary name.
func (b *Builder) solve(
	ctx context.Context, c *runtime.BuildConfig, files *localsource.Context, name string,
) (built buildkit.Image, err error) {
	client := BuildKit(ctx, b.engine)
	defer client.Close()
	logins := registryauth.Node{Config: b.images.RegistryConfig}.ForBuild(registryauth.Secrets(c.PullSecrets))
	request := buildkit.Request{
		Image:     name,
		Owner:     b.owner,
		Options:   frontendOptions(c, b.engine.Cluster),
		Context:   files,
		Secrets:   c.Secrets,
		Login:     logins.Login,
		Progress:  c.Progress,
		Untrusted: c.Untrusted,

		IgnoresPolicies: versions.LessThan(b.engine.API().ClientVersion(), minSourcePolicyAPIVersion),
	}
	cgroup := b.join(c)
	defer b.leave()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if c.Limits != nil {
		var release func()
		cgroup, release = b.confine(ctx, c, abort)
		defer release()
	}
	isLimited := cgroup != ""
	if isLimited {
		request.Options["cgroup-parent"] = cgroup
	}
	var last error
	err = logins.Run(ctx, func() (failedImage string, _ error) {
		built, last = client.Solve(ctx, request)
		if failure, ok := errors.AsType[*buildkit.Error](last); ok {
			failedImage = failure.Image()
		}
		return failedImage, last
	})
	if exceeded, ok := errors.AsType[*runtime.BuildError](context.Cause(ctx)); ok {
		return built, exceeded
	}
	failure, ok := errors.AsType[*buildkit.Error](last)
	if !ok {
		return built, last
	}
	message := err.Error()
	if wasKilled(message) && c.Limits == nil && b.hasSharedMemory() {
		return built, errors.New("the build ran out of memory beside another one")
	}
	if isLimited && wasKilled(message) {
		memory, reason := memoryOf(c)
		message += fmt.Sprintf("; the build may use %d MiB of memory, which is %s", memory>>20, reason)
	}
	if hasExited(message) && !wasKilled(message) && !c.NoNetwork {
		nat, _ := iptables.IPv4.ListNAT(ctx) // an empty table proves nothing
		if err := b.CheckBridge(ctx, nat); err != nil {
			return built, fmt.Errorf("%w (%s)", err, message) // the node is at fault, so another attempt follows
		}
	}
	return built, &runtime.BuildError{Message: message, Line: failure.Line, RegistryUnavailable: failure.IsOutage()}
}

// hasExited reports whether the engine's error is that of a step's command.
func hasExited(message string) bool { return strings.Contains(message, "exit code: ") }

// wasKilled reports whether the engine's error may mean that a step has run out of memory.
func wasKilled(message string) bool {
	return strings.Contains(message, "exit code: 137") || strings.Contains(message, "cannot allocate memory")
}

// frontendOptions returns the options for BuildKit's Dockerfile frontend.
func frontendOptions(c *runtime.BuildConfig, cluster string) map[string]string {
	namespace, _, _ := object.ParseBuiltImage(c.Image)
	options := map[string]string{"image-resolve-mode": "local"}
	for name, value := range c.Args {
		options["build-arg:"+name] = value
	}
	for name, value := range c.Labels {
		options["label:"+name] = value
	}
	options["label:"+engine.LabelCluster] = cluster
	options["label:"+labelBuild] = c.Image
	// This is a setting of BuildKit, which steps do not see. Without it, all users of the engine share cache mounts.
	options["build-arg:BUILDKIT_CACHE_MOUNT_NS"] = cluster + "/" + namespace
	if c.Target != "" {
		options["target"] = c.Target
	}
	if c.NoNetwork {
		options["force-network-mode"] = "none"
	}
	if c.NoCache {
		options["no-cache"] = ""
	}
	if c.Pull {
		options["image-resolve-mode"] = "pull"
	}
	if c.SecretsDigest != "" {
		// A name in /etc/hosts is part of each RUN's key in the cache, and leaves no trace in the image.
		key := helper.SHA256Hex([]byte(namespace + " " + c.SecretsDigest))[:object.BuildHashLength]
		options["add-hosts"] = key + "." + object.BuiltImageHost + "=127.0.0.1"
	}
	return options
}

// PruneBuildCache implements runtime.Engine. It also removes the images that an interrupted build or copy has left.
func (b *Builder) PruneBuildCache(ctx context.Context, keep int64) error {
	b.building.Lock()
	defer b.building.Unlock()
	ctx, endCall := engine.BeginCall(ctx, pruneTimeout, "prune the build cache")
	return endCall(errors.Join(b.removeLeftovers(ctx), b.pruneCache(ctx, keep)))
}

func (b *Builder) pruneCache(ctx context.Context, keep int64) error {
	cache := b.state.cache()
	if len(cache.IDs) == 0 && len(cache.Periods) == 0 {
		return nil
	}
	host.RemoveCgroup(b.root, b.owner+"*") // of an agent that was killed
	client := BuildKit(ctx, b.engine)
	defer client.Close()
	records, err := client.Records(ctx)
	if err != nil {
		return err
	}
	cache = cache.Claim(b.owner, records)
	b.state.setCache(cache)
	excess := cache.Excess(records, keep)
	if keep > 0 && len(excess) > 0 && buildkit.IsShared(b.owner, records) {
		// With containerd's image store, any pruning costs the others their cache hits (P12): see Excess. The engine's
		// own garbage collection then bounds the cache.
		if hasContainerd, err := b.hasContainerdStore(ctx); err != nil || hasContainerd {
			return err
		}
	}
	return client.Prune(ctx, excess)
}

// RemoveBuiltImages removes the cluster's built images. Those that are in use stay.
func (b *Builder) RemoveBuiltImages(ctx context.Context) error {
	list, err := b.ListImages(ctx, object.BuiltImageHost+"/*")
	errs := []error{err}
	for i := range list {
		for _, name := range builtNames(list[i].RepoTags) {
			if err := b.RemoveBuiltImage(ctx, name); !errors.Is(err, runtime.ErrImageInUse) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

// RemoveBuildCache removes the cluster's part of the cache.
func (b *Builder) RemoveBuildCache(ctx context.Context) error {
	b.removeFirewall(ctx) // of an agent that was killed
	if err := b.PruneBuildCache(ctx, 0); err != nil {
		return err
	}
	return b.state.remove()
}
