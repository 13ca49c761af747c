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
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Labels of a router's container, besides labelCluster. It has no Pod labels.
const (
	labelRouter        = "mainstay.dev/router" // its number
	labelRouterProgram = "mainstay.dev/router-program"
)

const (
	routerDir   = "router"   // in Config.DataDir; holds the routers' sockets
	programsDir = "programs" // in Config.DataDir; holds copies of the programs that routers run
	// routerGrace is longer than a router needs to finish its open requests.
	routerGrace = 15 * time.Second
)

// RouterDir returns the directory that the agent shares with its routers.
func (r *Runtime) RouterDir() string { return filepath.Join(r.config.DataDir, routerDir) }

// Program returns the content hash of the program that new routers run.
func (r *Runtime) Program() (string, error) { return r.program() }

func hashOf(path string) (string, error) {
	program, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer program.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, program); err != nil {
		return "", fmt.Errorf("read the program of routers: %w", err)
	}
	return hex.EncodeToString(sum.Sum(nil))[:12], nil
}

// ownProgram is the path of the running executable. It stays valid even if the file has been replaced.
const ownProgram = "/proc/self/exe"

// Routers returns the routers of this cluster on this machine.
func (r *Runtime) Routers(ctx context.Context) (routers []runtime.Router, err error) {
	list, err := r.list(ctx, labelRouter)
	for _, c := range list {
		if number, err := strconv.Atoi(c.Labels[labelRouter]); err == nil {
			routers = append(routers, runtime.Router{
				Number:  number,
				Program: c.Labels[labelRouterProgram],
				Running: stateOf(string(c.State)) == runtime.Running,
			})
		}
	}
	return routers, err
}

// HostPorts returns the TCP host ports that are forwarded to Pods, with the Pods' names.
func (r *Runtime) HostPorts(ctx context.Context) (map[int32]string, error) {
	pods, err := r.Pods(ctx)
	taken := map[int32]string{}
	for _, p := range pods {
		if !p.Sandbox.Running {
			continue
		}
		for _, port := range hostPorts(p.Pod) {
			everywhere := !port.HostIP.IsValid() || port.HostIP.IsUnspecified()
			if everywhere && port.Protocol != corev1.ProtocolUDP {
				taken[int32(port.HostPort)] = podName(p.Pod)
			}
		}
	}
	return taken, err
}

// StartRouter starts a router with a copy of this program. The engine restarts it after a crash or a reboot.
func (r *Runtime) StartRouter(ctx context.Context, number int) error {
	program, err := r.copyProgram(ctx)
	if err != nil {
		return fmt.Errorf("copy this program: %w", err)
	}
	if err := os.MkdirAll(r.RouterDir(), 0o700); err != nil {
		return err
	}
	image, err := r.inspectImage(ctx, r.pause.name)
	if cerrdefs.IsNotFound(err) {
		if err = r.loadPause(ctx); err == nil {
			image, err = r.inspectImage(ctx, r.pause.name)
		}
	}
	if err != nil {
		return err
	}
	config, host := r.routerConfig(number, program)
	config.Image = image.ID
	id, _, err := r.create(ctx, "ms_router_"+r.config.Cluster+"_"+strconv.Itoa(number), config, host)
	if err != nil {
		return err
	}
	return r.startByID(ctx, id)
}

// routerConfig describes the container of a router: this program in the host's network, with no capability except
// binding to privileged ports.
func (r *Runtime) routerConfig(number int, program string) (*container.Config, *container.HostConfig) {
	const inside, shared = "/mainstay", "/router"
	hash := filepath.Base(program)
	text := strconv.Itoa(number)
	config := &container.Config{
		User:       "0:0", // owns the shared directory
		Entrypoint: []string{inside, "router", "--dir", shared, "--number", text, "--program", hash},
		Labels: map[string]string{
			labelCluster:       r.config.Cluster,
			labelRouter:        text,
			labelRouterProgram: hash,
		},
	}
	host := &container.HostConfig{
		NetworkMode:    hostMode,
		RestartPolicy:  container.RestartPolicy{Name: container.RestartPolicyAlways},
		ReadonlyRootfs: true,
		CapDrop:        []string{"ALL"},
		CapAdd:         []string{"NET_BIND_SERVICE"},
		SecurityOpt:    []string{"no-new-privileges", "label=disable"}, // SELinux would deny the directory
		LogConfig:      routerLogs(),
		Mounts: []mount.Mount{
			{Type: mount.TypeBind, Source: program, Target: inside, ReadOnly: true},
			{Type: mount.TypeBind, Source: r.RouterDir(), Target: shared},
		},
	}
	return config, host
}

// copyProgram copies the router's executable to a place that upgrades do not touch, and returns the path. Copies that
// no router needs are removed.
func (r *Runtime) copyProgram(ctx context.Context) (string, error) {
	hash, err := r.program()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(r.config.DataDir, programsDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	if err := r.dropPrograms(ctx, dir, hash); err != nil {
		return "", err
	}
	path := filepath.Join(dir, hash)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path, err
	}
	if err := checkStatic(r.config.Program); err != nil {
		return "", err
	}
	return path, copyFile(path, r.config.Program)
}

// checkStatic refuses a program that needs a dynamic loader, since a router's container has none.
func checkStatic(path string) error {
	program, err := elf.Open(path)
	if err != nil {
		return err
	}
	defer program.Close()
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_INTERP {
			return errors.New("it is linked dynamically, and the HTTP router needs a static one: " +
				"build it with `make build`, or with CGO_ENABLED=0")
		}
	}
	return nil
}

func (r *Runtime) dropPrograms(ctx context.Context, dir, needed string) error {
	routers, err := r.Routers(ctx)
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

// copyFile copies a program. The copy appears only when it is complete.
func copyFile(to, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	part, err := os.CreateTemp(filepath.Dir(to), "part-")
	if err != nil {
		return err
	}
	_, err = io.Copy(part, source)
	err = errors.Join(err, part.Chmod(0o555), part.Sync(), part.Close())
	if err == nil {
		err = os.Rename(part.Name(), to)
	}
	if err != nil {
		return errors.Join(err, os.Remove(part.Name()))
	}
	return nil
}

// RemoveRouter stops a router, which finishes open requests first, and removes it.
func (r *Runtime) RemoveRouter(ctx context.Context, number int) error {
	return r.removeRouters(ctx, labelRouter+"="+strconv.Itoa(number))
}

func (r *Runtime) removeRouters(ctx context.Context, label string) error {
	list, err := r.list(ctx, label)
	errs := []error{err}
	for _, c := range list {
		err := r.StopContainer(ctx, c.ID, routerGrace)
		errs = append(errs, err, r.removeByID(ctx, c.ID))
	}
	return errors.Join(errs...)
}
