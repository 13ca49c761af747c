package docker

import (
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/docker/logs"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Labels of a router's container, besides LabelCluster. It has no Pod labels.
const (
	labelRouter        = "mainstay.dev/router" // the router's number
	labelRouterProgram = "mainstay.dev/router-program"
	labelRouterRelay   = "mainstay.dev/router-relay" // see runtime.Router
)

const (
	routerDir   = "router"   // in Config.DataDir; holds the routers' sockets
	binariesDir = "programs" // in Config.DataDir; holds copies of the programs that routers run
	// routerGrace is longer than a router needs to finish its open requests.
	routerGrace = 15 * time.Second
)

// routerManager runs the containers of the HTTP router.
type routerManager struct {
	engine   *engine.Client
	pause    *helper.SandboxImage
	defaults *containerDefaults
	dataDir  string
	binary   string                 // see Config.Program
	program  func() (string, error) // returns the content hash of binary
}

// RouterDir returns the directory that the agent shares with its routers.
func (rm *routerManager) RouterDir() string { return filepath.Join(rm.dataDir, routerDir) }

// Program returns the content hash of the program that new routers run.
func (rm *routerManager) Program() (string, error) { return rm.program() }

func hashFile(path string) (string, error) {
	program, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer program.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, program); err != nil {
		return "", fmt.Errorf("read the router binary: %w", err)
	}
	return hex.EncodeToString(sum.Sum(nil))[:12], nil
}

// ownBinary is the path of the running executable. It stays valid even if the file has been replaced.
const ownBinary = "/proc/self/exe"

// Routers returns the routers of this cluster on this host.
func (rm *routerManager) Routers(ctx context.Context) (routers []runtime.Router, err error) {
	list, err := rm.engine.List(ctx, labelRouter)
	for _, c := range list {
		if number, err := strconv.Atoi(c.Labels[labelRouter]); err == nil {
			program := c.Labels[labelRouterProgram]
			relay, _ := netip.ParseAddrPort(c.Labels[labelRouterRelay]) // zero without the label
			routers = append(routers, runtime.Router{
				Number:  number,
				Program: program,
				Running: engine.StateOf(string(c.State)) == runtime.Running && !rm.hasLost(program),
				Relay:   relay,
			})
		}
	}
	return routers, err
}

// hasLost reports whether the copy of a router's program is gone. The data directory has then been deleted, and with it
// the router's socket. Such a router keeps its ports and its last routes, but can never be updated.
func (rm *routerManager) hasLost(program string) bool {
	_, err := os.Stat(filepath.Join(rm.dataDir, binariesDir, program))
	return errors.Is(err, fs.ErrNotExist)
}

// StartRouter starts a router with a copy of this binary. The engine restarts it after a crash or a reboot.
func (rm *routerManager) StartRouter(ctx context.Context, number int, relay netip.AddrPort) error {
	program, err := rm.installBinary(ctx)
	if err != nil {
		return fmt.Errorf("copy the router binary: %w", err)
	}
	if err := os.MkdirAll(rm.RouterDir(), 0o700); err != nil {
		return err
	}
	if err := copySystemCAs(rm.RouterDir()); err != nil {
		return fmt.Errorf("copy the system's CA certificates: %w", err)
	}
	image, err := rm.pause.Ensure(ctx)
	if err != nil {
		return err
	}
	libraries, err := libraryMounts(program)
	if err != nil {
		return fmt.Errorf("read the router binary: %w", err)
	}
	config, hostConfig := rm.routerConfig(number, program)
	if relay.IsValid() {
		addRelay(config, hostConfig, relay)
	}
	config.Image = image
	hostConfig.Mounts = append(hostConfig.Mounts, libraries...)
	id, _, err := rm.engine.Create(ctx, "ms_router_"+rm.engine.Cluster+"_"+strconv.Itoa(number), config, hostConfig)
	if err != nil {
		return err
	}
	return rm.engine.StartContainerByID(ctx, id)
}

// routerCAFile holds the CAs by which a router verifies authentication services. Its image has none.
const routerCAFile = "ca-certificates.crt"

// copySystemCAs copies the node's CA certificates to routerCAFile in dir, if the node has any.
func copySystemCAs(dir string) error {
	for _, path := range []string{
		os.Getenv("SSL_CERT_FILE"),
		"/etc/ssl/certs/ca-certificates.crt", // Debian, Alpine, Arch
		"/etc/pki/tls/certs/ca-bundle.crt",   // Fedora, RHEL
		"/etc/ssl/ca-bundle.pem",             // SUSE
	} {
		if bundle, err := os.ReadFile(path); err == nil {
			return atomicfile.ReplaceFile(filepath.Join(dir, routerCAFile), bundle)
		}
	}
	return nil
}

// routerConfig describes the container of a router: this binary in the host's network, with no capability except
// binding to privileged ports.
func (rm *routerManager) routerConfig(number int, program string) (*container.Config, *container.HostConfig) {
	const binaryPath, sharedDir = "/mainstay", "/router"
	hash := filepath.Base(program)
	text := strconv.Itoa(number)
	config := &container.Config{
		User:       "0:0", // owns the shared directory
		Entrypoint: []string{binaryPath, "router", "--dir", sharedDir, "--number", text, "--program", hash},
		Env:        []string{"SSL_CERT_FILE=" + sharedDir + "/" + routerCAFile},
		Labels: map[string]string{
			engine.LabelCluster: rm.engine.Cluster,
			labelRouter:         text,
			labelRouterProgram:  hash,
		},
	}
	hostConfig := &container.HostConfig{
		NetworkMode:    hostMode,
		UsernsMode:     hostMode, // with userns-remap, the host's network needs this too
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyAlways},
		ReadonlyRootfs: true,
		CapDrop:        []string{"ALL"},
		CapAdd:         []string{"NET_BIND_SERVICE"},
		SecurityOpt:    []string{"no-new-privileges", "label=disable"}, // SELinux would deny the directory
		LogConfig:      logs.RouterLogConfig(),
		OomScoreAdj:    rm.defaults.oom.Clamp(host.GuaranteedOOMScore),
		Mounts: []mount.Mount{
			{Type: mount.TypeBind, Source: program, Target: binaryPath, ReadOnly: true},
			{Type: mount.TypeBind, Source: rm.RouterDir(), Target: sharedDir},
		},
	}
	return config, hostConfig
}

// addRelay gives a router the relay for IPv6 clients. The router gives up the capability once its sockets are open.
func addRelay(config *container.Config, hostConfig *container.HostConfig, relay netip.AddrPort) {
	config.Entrypoint = append(config.Entrypoint, "--relay", relay.String())
	config.Labels[labelRouterRelay] = relay.String()
	hostConfig.CapAdd = append(hostConfig.CapAdd, "NET_RAW")
}

// installBinary copies the router's executable to a place that upgrades do not touch, and returns the path. Copies that
// no router needs are removed.
func (rm *routerManager) installBinary(ctx context.Context) (string, error) {
	hash, err := rm.program()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(rm.dataDir, binariesDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	if err := rm.pruneBinaries(ctx, dir, hash); err != nil {
		return "", err
	}
	path := filepath.Join(dir, hash)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path, err
	}
	return path, host.CopyProgram(path, rm.binary)
}

// libraryDirs are where Linux distributions keep the dynamic loader and the C library.
var libraryDirs = []string{"/lib", "/lib64", "/usr/lib", "/usr/lib64"}

// libraryMounts returns what a program needs from the host to start in an empty image. A static one needs nothing. But
// `go install` links dynamically if the machine has a C compiler.
func libraryMounts(path string) ([]mount.Mount, error) {
	program, err := elf.Open(path)
	if err != nil {
		return nil, err
	}
	defer program.Close()
	namesLoader := func(segment *elf.Prog) bool { return segment.Type == elf.PT_INTERP }
	if !slices.ContainsFunc(program.Progs, namesLoader) {
		return nil, nil
	}
	var mounts []mount.Mount
	for _, dir := range libraryDirs {
		if _, err := os.Stat(dir); err == nil {
			mounts = append(mounts, mount.Mount{Type: mount.TypeBind, Source: dir, Target: dir, ReadOnly: true})
		}
	}
	return mounts, nil
}

func (rm *routerManager) pruneBinaries(ctx context.Context, dir, needed string) error {
	routers, err := rm.Routers(ctx)
	if err != nil {
		return err
	}
	copies, err := os.ReadDir(dir)
	for _, c := range copies {
		used := slices.ContainsFunc(routers, func(router runtime.Router) bool { return router.Program == c.Name() })
		if !used && c.Name() != needed {
			err = errors.Join(err, os.Remove(filepath.Join(dir, c.Name())))
		}
	}
	return err
}

// RemoveRouter stops a router, which finishes open requests first, and removes it.
func (rm *routerManager) RemoveRouter(ctx context.Context, number int) error {
	return rm.removeRouters(ctx, labelRouter+"="+strconv.Itoa(number))
}

func (rm *routerManager) removeRouters(ctx context.Context, label string) error {
	list, err := rm.engine.List(ctx, label)
	errs := []error{err}
	for _, c := range list {
		err := rm.engine.Stop(ctx, c.ID, routerGrace)
		errs = append(errs, err, rm.engine.ForceRemove(ctx, c.ID))
	}
	return errors.Join(errs...)
}

// removeFiles deletes the routers' sockets and binaries.
func (rm *routerManager) removeFiles() error {
	return errors.Join(os.RemoveAll(rm.RouterDir()), os.RemoveAll(filepath.Join(rm.dataDir, binariesDir)))
}
