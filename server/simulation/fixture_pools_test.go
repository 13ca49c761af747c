package simulation

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/features"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

const (
	// cloudLatency passes before and after a call takes effect, so that a leader can be lost in between.
	cloudLatency = 2 * time.Second
	// cloudTimeout is when a call that hangs is given up, as provider.Program does.
	cloudTimeout = 5 * time.Minute
)

// fakeCloud is a provider whose machines are real agents on fake engines. They join with their tokens.
type fakeCloud struct {
	cluster *lifeCluster
	booting sync.WaitGroup

	mu       sync.Mutex
	machines map[string]*fakeMachine // guarded by mu
	faults   map[string]error        // by verb; guarded by mu
	calls    []string                // "VERB NAME"; guarded by mu
	bootTime time.Duration           // guarded by mu
}

type fakeMachine struct {
	pool     string
	ip       netip.Addr
	dataDir  string
	engine   *runtimetest.Fake
	powerOff context.CancelFunc
}

var errHangs = errors.New("timed out")

func (c *fakeCloud) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *fakeCloud) call(ctx context.Context, verb, name string, effect func()) (err error) {
	c.set(func() { c.calls, err = append(c.calls, verb+" "+name), c.faults[verb] })
	if errors.Is(err, errHangs) {
		backoff.Sleep(ctx, cloudTimeout)
	}
	if err == nil && backoff.Sleep(ctx, cloudLatency) {
		c.set(effect)
		backoff.Sleep(ctx, cloudLatency)
	}
	return errors.Join(err, ctx.Err())
}

// Create implements provider.Provider.
func (c *fakeCloud) Create(ctx context.Context, req provider.CreateRequest) error {
	return c.call(ctx, "create", req.Name, func() {
		if c.machines[req.Name] != nil {
			return
		}
		m := c.newMachine(req.Pool)
		c.machines[req.Name] = m
		bootTime := c.bootTime
		c.powerOn(req.Name, m, func(ctx context.Context) bool {
			return backoff.Sleep(ctx, bootTime) && c.join(ctx, req)
		})
	})
}

// Delete implements provider.Provider.
func (c *fakeCloud) Delete(ctx context.Context, req provider.DeleteRequest) error {
	return c.call(ctx, "delete", req.Name, func() {
		if m := c.machines[req.Name]; m != nil {
			m.powerOff()
			delete(c.machines, req.Name)
		}
	})
}

// List implements provider.Provider.
func (c *fakeCloud) List(ctx context.Context, req provider.ListRequest) (all []provider.Machine, err error) {
	err = c.call(ctx, "list", "", func() {
		for name, m := range c.machines {
			all = append(all, provider.Machine{Cluster: req.Cluster, Pool: m.pool, Name: name})
		}
	})
	return all, err
}

func (c *fakeCloud) newMachine(pool string) *fakeMachine {
	m := &fakeMachine{pool: pool, engine: runtimetest.NewFake("app:1"), powerOff: func() {}}
	m.ip = netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + len(c.calls))})
	m.dataDir = c.cluster.t.TempDir()
	m.engine.OnExec(probeResult)
	m.engine.SetVolumeDir(c.cluster.t.TempDir())
	return m
}

// powerOn runs a machine's agent if boot succeeds. The caller holds mu.
func (c *fakeCloud) powerOn(name string, m *fakeMachine, boot func(context.Context) bool) {
	ctx, cancel := context.WithCancel(c.cluster.t.Context())
	m.powerOff = cancel
	c.booting.Go(func() {
		if boot != nil && !boot(ctx) {
			return
		}
		_ = node.Run(ctx, node.Config{ // it ends with ctx
			Name:     name,
			Cluster:  "pools",
			Version:  "test",
			NodeIP:   m.ip,
			Address:  netip.AddrPortFrom(m.ip, 7444).String(),
			DataDir:  m.dataDir,
			Client:   nodeproto.NewWithTransport(c.cluster.transport(name, pki.GroupNodes), "server"),
			Runtime:  m.engine,
			Features: features.Config{Runtime: m.engine}.List,
			Log:      c.cluster.log(name),
		})
	})
}

// join reports whether a server has accepted the machine's token.
func (c *fakeCloud) join(ctx context.Context, req provider.CreateRequest) bool {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	der, _ := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	request := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	for {
		if s := c.cluster.server.Load(); s != nil {
			join := nodeproto.JoinRequest{Token: req.Token, Node: req.Name, Request: request}
			if _, err := s.Gate.Join(ctx, join, netip.Addr{}); err == nil {
				return true
			}
		}
		if !backoff.Sleep(ctx, 10*time.Second) {
			return false
		}
	}
}

func (c *fakeCloud) names() (names []string) {
	c.set(func() { names = slices.Sorted(maps.Keys(c.machines)) })
	return names
}

// count returns how many calls begin with a text.
func (c *fakeCloud) count(prefix string) (n int) {
	c.set(func() {
		for _, call := range c.calls {
			if strings.HasPrefix(call, prefix) {
				n++
			}
		}
	})
	return n
}

// poolCluster is a server, the node n1 and a cloud, in virtual time. Every machine has 4 CPUs.
type poolCluster struct {
	*lifeCluster
	git   *lifeRepo
	cloud *fakeCloud
}

// workers is a pool that gives up its machines quickly, to keep the tests short.
const workers = `{name: workers, max: 4, capacity: {cpu: 4, memory: 8Gi}, labels: {tier: burst}, ` +
	`scaleDownAfter: 30s, joinTimeout: 3m}`

// poolFiles returns a repository with pools and the Deployment web, whose Pods take a machine each.
func poolFiles(pools string, replicas int) map[string][]byte {
	const cluster = `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: pools},
  spec: {rollbackOnFailure: true, holdDeletions: false, nodePools: [%s]}}`
	const web = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: %d,
  progressDeadlineSeconds: 60, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}},
  spec: {containers: [{name: app, image: "app:1", resources: {requests: {cpu: 3}}}]}}}}`
	return map[string][]byte{
		"mainstay.yaml": fmt.Appendf(nil, cluster, pools),
		"web.yaml":      fmt.Appendf(nil, web, replicas),
	}
}

// withPools runs a test on a cluster that has converged with the pool workers and one Pod, on n1.
func withPools(t *testing.T, test func(*testing.T, *poolCluster)) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		p := &poolCluster{git: newLifeRepo(t)}
		p.git.commit(poolFiles(workers, 1), "start")
		p.lifeCluster = &lifeCluster{t: t, repo: p.git.dir, dataDir: t.TempDir()}
		p.cloud = &fakeCloud{cluster: p.lifeCluster, bootTime: 20 * time.Second}
		p.cloud.machines, p.cloud.faults = map[string]*fakeMachine{}, map[string]error{}
		p.provider = p.cloud
		p.startServer()
		p.cloud.powerOn("n1", p.cloud.newMachine(""), nil)
		t.Cleanup(func() {
			p.cloud.booting.Wait()
			p.stop()
			if t.Failed() {
				t.Logf("calls: %q", p.cloud.calls)
			}
		})
		p.await("the first commit converges", servertest.Converged(1))
		test(t, p)
	})
}

func (p *poolCluster) view() *state.Snapshot { return p.server.Load().Store.View() }

// await waits for up to half an hour.
func (p *poolCluster) await(what string, done func(state.Reader) bool) {
	p.t.Helper()
	for deadline := time.Now().Add(30 * time.Minute); time.Now().Before(deadline); time.Sleep(time.Second) {
		if synctest.Wait(); done(p.view()) {
			return
		}
	}
	for m := range state.List[*object.Machine](p.view(), "") {
		p.t.Logf("machine %s: %s: %s", m.Name, m.Status.Phase, m.Status.Message)
	}
	p.t.Fatalf("timed out: %s; revision %+v; health: %s", what, p.head(), p.report().Cause)
}

func (p *poolCluster) plan(files map[string][]byte) effect.PodReport {
	p.t.Helper()
	answer, err := p.server.Load().Plan(p.t.Context(), apiserver.PlanRequest{Files: files})
	must(p.t, err)
	if problems := answer.(effect.Report).Problems; len(problems) > 0 {
		p.t.Fatal(problems)
	}
	return answer.(effect.Report).Pods
}

// push commits files, and waits until the cluster has read them.
func (p *poolCluster) push(files map[string][]byte) {
	p.t.Helper()
	p.git.commit(files, "change")
	p.await("the commit is read", func(state.Reader) bool { return p.head().Phase != "" })
}

// head returns the status of the branch's newest commit.
func (p *poolCluster) head() object.RevisionStatus {
	for rev := range state.List[*object.Revision](p.view(), "") {
		if rev.Spec.Commit == p.git.head.String() {
			return rev.Status
		}
	}
	return object.RevisionStatus{}
}

// growTo commits enough replicas for n machines, and waits for them.
func (p *poolCluster) growTo(n int) {
	p.t.Helper()
	p.push(poolFiles(workers, n+1))
	p.await("the commit converges", servertest.Converged(n+1))
	p.awaitMachines(n)
}

// awaitMachines waits until the cloud and the store have n machines, and all of them are Running nodes.
func (p *poolCluster) awaitMachines(n int) {
	p.t.Helper()
	p.await(fmt.Sprint(n, " machines are left"), func(r state.Reader) bool {
		return len(p.cloud.names()) == n && state.Len[*object.Machine](r) == n &&
			len(p.inPhase(object.MachineRunning)) == n && state.Len[*corev1.Node](r) == n+1
	})
}

func (p *poolCluster) inPhase(phase object.MachinePhase) (names []string) {
	for m := range state.List[*object.Machine](p.view(), "") {
		if m.Status.Phase == phase {
			names = append(names, m.Name)
		}
	}
	return names
}

func (p *poolCluster) report() health.Report { return p.server.Load().Health.Current().Report(nil) }

// awaitFinding waits until health blames the pool workers, and returns the finding.
func (p *poolCluster) awaitFinding(reason string) (found health.Finding) {
	p.t.Helper()
	p.await("health reports "+reason, func(state.Reader) bool {
		return slices.ContainsFunc(p.report().Findings, func(f health.Finding) bool {
			found = f
			return f.Reason == reason && f.Root == health.Ref{Kind: "NodePool", Name: "workers"}
		})
	})
	return found
}

func (p *poolCluster) awaitHealthy() {
	p.t.Helper()
	p.await("health is green", func(state.Reader) bool { return len(p.report().Findings) == 0 })
}

// restart ends the leader's term. The next leader knows only what the store holds.
func (p *poolCluster) restart() {
	p.stop()
	p.startServer()
}

// rebuild deletes a part of the data directory, and starts a server on a clone of the repository.
func (p *poolCluster) rebuild(lost string) {
	p.t.Helper()
	p.stop()
	must(p.t, os.RemoveAll(filepath.Join(p.dataDir, lost)))
	must(p.t, os.MkdirAll(p.dataDir, 0o700))
	clone := newLifeRepo(p.t)
	must(p.t, os.Remove(filepath.Join(clone.dir, "HEAD")))
	must(p.t, os.CopyFS(clone.dir, os.DirFS(p.git.dir)))
	clone.head = p.git.head
	p.git, p.repo = clone, clone.dir
	p.startServer()
	p.await("the cluster is rebuilt", func(r state.Reader) bool {
		cluster := tables.Cluster(r)
		return cluster != nil && cluster.HasNodeProvider()
	})
}
