package testhost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
)

// firstMachine is the lowest number of a Provider's host. The lower ones are for Network.Host.
const firstMachine = 101

// machineFile is in the directory of each machine, and holds its provider.Machine.
const machineFile = "machine.json"

// Provider creates the machines of node pools as hosts on a Network of another process. They outlive this process, and
// are removed with that Network at the latest. The command testhost/provider runs it.
type Provider struct {
	Network string            // see Network.Name
	Agent   string            // the mainstay binary
	Images  map[string]string // paths of static programs, by image name; each host also has busybox:1
}

// Name returns the name by which a Provider finds the network.
func (n *Network) Name() string { return n.site.name }

// site returns the network's site.
func (p Provider) site() (*site, error) {
	number, err := strconv.Atoi(strings.TrimPrefix(p.Network, prefix))
	s := &site{number: number, name: prefix + strconv.Itoa(number)}
	s.dir = filepath.Join(os.TempDir(), s.name)
	if _, statErr := os.Stat(s.dir); err != nil || statErr != nil || isAbandoned(s.dir) {
		return nil, fmt.Errorf("there is no test network %q", p.Network)
	}
	return s, nil
}

// machine returns the part of a site that holds one machine. It can be removed on its own.
func (s *site) machine(number int) *site {
	name := "m" + strconv.Itoa(number)
	return &site{number: s.number, name: s.netns(name), dir: filepath.Join(s.dir, name)}
}

// machines returns the site's machines by number.
func (s *site) machines() (map[int]provider.Machine, error) {
	all := map[int]provider.Machine{}
	for number := firstMachine; number < gatewayHost; number++ {
		content, err := os.ReadFile(filepath.Join(s.machine(number).dir, machineFile))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		var m provider.Machine
		if err != nil || json.Unmarshal(content, &m) != nil {
			return nil, errors.Join(fmt.Errorf("cannot read machine %d of %s", number, s.name), err)
		}
		all[number] = m
	}
	return all, nil
}

// findMachine returns the number of a cluster's machine, or 0.
func (s *site) findMachine(cluster, name string) (int, error) {
	all, err := s.machines()
	for number, m := range all {
		if m.Cluster == cluster && m.Name == name {
			return number, nil
		}
	}
	return 0, err
}

// List implements provider.Provider.
func (p Provider) List(_ context.Context, req provider.ListRequest) (list []provider.Machine, err error) {
	s, err := p.site()
	if err != nil {
		return nil, err
	}
	all, err := s.machines()
	for _, m := range all {
		if m.Cluster == req.Cluster {
			list = append(list, m)
		}
	}
	slices.SortFunc(list, func(a, b provider.Machine) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}

// Create implements provider.Provider. A machine that fails to start exists until it is deleted, as in a cloud.
func (p Provider) Create(ctx context.Context, req provider.CreateRequest) error {
	s, err := p.site()
	if err != nil {
		return err
	}
	if len(req.Parameters) > 0 {
		return fmt.Errorf("test hosts have no parameters: remove those of pool %s", req.Pool)
	}
	return Do(ctx, func(t testing.TB) {
		if number := s.addMachine(t, req); number != 0 {
			p.boot(t, s, number, req)
		}
	})
}

// addMachine records a machine under a free number, and returns that. It returns 0 if the machine exists.
func (s *site) addMachine(t testing.TB, req provider.CreateRequest) int {
	defer lockSites(t)()
	existing, err := s.findMachine(req.Cluster, req.Name)
	if must(t, err); existing != 0 {
		return 0
	}
	m := provider.Machine{Cluster: req.Cluster, Pool: req.Pool, Name: req.Name}
	m.Created = time.Now()
	content, err := json.Marshal(m)
	must(t, err)
	for number := firstMachine; number < gatewayHost; number++ {
		dir := s.machine(number).dir
		if err := os.Mkdir(dir, 0o755); !errors.Is(err, os.ErrExist) {
			must(t, err)
			must(t, atomicfile.ReplaceFile(filepath.Join(dir, machineFile), content))
			return number
		}
	}
	t.Fatalf("the test network %s has no free address", s.name)
	return 0
}

// boot creates a machine's host, and starts its engine and its agent.
func (p Provider) boot(t testing.TB, s *site, number int, req provider.CreateRequest) {
	h := s.machine(number).host(t, number)
	h.IP = s.address(number)
	s.attach(t, h, number)
	h.Run(t, "ip", "route", "add", "default", "via", s.address(gatewayHost).String())
	h.StartEngine(t)
	h.BusyboxImage(t, "busybox:1")
	for name, path := range p.Images {
		h.BinaryImage(t, path, name)
	}
	log, err := os.Create(filepath.Join(h.Dir, "mainstay.log"))
	must(t, err)
	defer log.Close()
	agent := h.Command(context.Background(), p.Agent, "agent",
		"--server", strings.Join(req.Servers, ","),
		"--node-name", req.Name,
		"--data-dir", filepath.Join(h.Dir, "mainstay"),
		"--docker-host", h.DockerHost(),
		"--eviction-hard=", "--image-gc-high-threshold=100", // all hosts share this machine's disk and memory
	)
	agent.Env = append(agent.Environ(), "MAINSTAY_TOKEN="+req.Token)
	agent.Stdout, agent.Stderr = log, log
	agent.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	must(t, agent.Start())
}

// Delete implements provider.Provider. The machine's processes are killed, as if it had lost power.
func (p Provider) Delete(ctx context.Context, req provider.DeleteRequest) error {
	s, err := p.site()
	if err != nil {
		return err
	}
	return Do(ctx, func(t testing.TB) {
		defer lockSites(t)()
		number, err := s.findMachine(req.Cluster, req.Name)
		if must(t, err); number == 0 {
			return
		}
		// The kernel would remove the link with the namespace, but possibly after the next machine needs its name.
		_ = tryRun("ip", "-n", s.netns("sw"), "link", "del", switchPort(number)) // it may never have been created
		must(t, s.machine(number).remove())
	})
}
