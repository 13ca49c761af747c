package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// The machines take longer than the Deployment's progress deadline, which must not roll the commit back.
func TestNodePoolGrowsForACommitAndShrinksAfterItsRevert(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.cloud.set(func() { p.cloud.bootTime = 90 * time.Second })
		planned := p.plan(poolFiles(workers, 3))
		want := []effect.AddedMachines{{Pool: "workers", Added: 2, Total: 2, Max: 4}}
		if diff := cmp.Diff(want, planned.Machines); diff != "" || planned.Unschedulable > 0 {
			t.Errorf("the plan has %d unschedulable Pods, and the machines:\n%s", planned.Unschedulable, diff)
		}
		p.push(poolFiles(workers, 3))
		time.Sleep(time.Minute)
		if message := p.head().Message; !strings.HasSuffix(message, "; 2 machines are being added") {
			t.Errorf("the revision says %q", message)
		}
		if again := p.plan(poolFiles(workers, 4)).Machines; len(again) != 1 || again[0].Added != 1 {
			t.Errorf("with two machines on their way, a plan adds %+v, want one more", again)
		}
		p.await("the commit converges", servertest.Converged(3))
		if status := p.head(); status.Phase != object.RevisionConverged || status.RolledBack {
			t.Errorf("the revision is %+v", status)
		}
		p.awaitMachines(2)
		p.push(poolFiles(workers, 1))
		p.awaitMachines(0)
		p.awaitHealthy()
		if created, deleted := p.cloud.count("create"), p.cloud.count("delete"); created != 2 || deleted != 2 {
			t.Errorf("%d machines were created and %d deleted, want 2 each", created, deleted)
		}
		if outages := p.outages.Drain(); outages != "" {
			t.Errorf("health reported:\n%s", outages)
		}
	})
}

func TestNodePoolGivesNodesItsLabelsAndTaintsBeforeAnyPod(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		const tainted = `{name: workers, min: 1, max: 1, capacity: {cpu: 4, memory: 8Gi}, labels: {tier: burst},
  taints: [{key: gpu, effect: NoSchedule}]}`
		files := poolFiles(tainted, 1)
		files["tool.yaml"] = []byte(`{apiVersion: v1, kind: Pod, metadata: {name: tool},
  spec: {containers: [{name: app, image: "app:1", resources: {requests: {cpu: 3}}}]}}`)
		p.push(files)
		p.awaitMachines(1)
		name := p.cloud.names()[0]
		node, _ := state.Get[*corev1.Node](p.view(), state.Key{Name: name})
		pods := slices.Collect(state.ListBy(p.view(), tables.PodsByNode, name))
		if len(pods) > 0 || node.Labels["tier"] != "burst" || node.Labels[object.PoolLabel] != "workers" {
			t.Errorf("the node has %d Pods and the labels %v", len(pods), node.Labels)
		}
		maps.Copy(files, poolFiles(`{name: workers, max: 1, capacity: {cpu: 4, memory: 8Gi}}`, 1))
		p.push(files)
		p.await("the Pod runs without the taint", servertest.Converged(2))
		if node, _ = state.Get[*corev1.Node](p.view(), state.Key{Name: name}); node.Labels["tier"] != "" {
			t.Errorf("the node keeps the labels %v", node.Labels)
		}
	})
}

// Two Pods of web would fit on a machine, but not beside the DaemonSet's.
func TestNodePoolLeavesRoomForDaemonSets(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		files := poolFiles(workers, 1)
		const spec = `selector: {matchLabels: {app: %s}}, template: {metadata: {labels: {app: %[1]s}}, spec: {
  nodeSelector: {tier: burst}, containers: [{name: app, image: "app:1", resources: {requests: {cpu: %d}}}]}}}}`
		files["logs.yaml"] = fmt.Appendf(nil,
			"{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: logs}, spec: {"+spec, "logs", 1)
		files["api.yaml"] = fmt.Appendf(nil,
			"{apiVersion: apps/v1, kind: Deployment, metadata: {name: api}, spec: {replicas: 2, "+spec, "api", 2)
		if planned := p.plan(files); len(planned.Machines) != 1 || planned.Machines[0].Added != 2 ||
			planned.Unschedulable > 0 {
			t.Errorf("the plan is %+v, want 2 machines", planned)
		}
		p.push(files)
		p.await("the commit converges", servertest.Converged(5))
		delete(files, "api.yaml")
		p.push(files)
		p.awaitMachines(0)
		p.await("no Pod of the DaemonSet is left", servertest.Converged(1))
	})
}

func TestNodePoolBacksOffFromAFailingProvider(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.cloud.set(func() { p.cloud.faults["create"] = errors.New("quota exceeded") })
		p.push(poolFiles(strings.Replace(workers, "max: 4", "min: 1, max: 4", 1), 1))
		time.Sleep(4 * time.Minute)
		if n := p.cloud.count("create"); n < 3 || n > 5 {
			t.Errorf("%d attempts in four minutes, want delays of 10s, 20s, 40s and so on", n)
		}
		if f := p.awaitFinding(object.PoolProviderFailing); !strings.Contains(f.Cause, "quota exceeded") {
			t.Errorf("the finding is %q", f.Cause)
		}
		p.cloud.set(func() { clear(p.cloud.faults) })
		p.awaitMachines(1)
		p.awaitHealthy()

		p.cloud.set(func() { p.cloud.faults["delete"] = errors.New("locked") })
		p.push(poolFiles(workers, 1))
		if f := p.awaitFinding(object.PoolProviderFailing); !strings.Contains(f.Cause, "locked") {
			t.Errorf("the finding is %q", f.Cause)
		}
		p.cloud.set(func() { clear(p.cloud.faults) })
		p.awaitMachines(0)
		p.awaitHealthy()
	})
}

func TestNodePoolFailureRollsBackTheCommit(t *testing.T) {
	for name, tc := range map[string]struct {
		fault    error
		bootTime time.Duration
		reason   string
	}{
		"provider fails":      {fault: errors.New("no capacity"), reason: object.PoolProviderFailing},
		"provider hangs":      {fault: errHangs, reason: object.PoolJoinTimeout},
		"machine never joins": {bootTime: 24 * time.Hour, reason: object.PoolJoinTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			withPools(t, func(t *testing.T, p *poolCluster) {
				p.cloud.set(func() { p.cloud.faults["create"], p.cloud.bootTime = tc.fault, tc.bootTime })
				p.push(poolFiles(workers, 3))
				p.awaitFinding(tc.reason)
				p.await("the commit is rolled back", func(state.Reader) bool { return p.head().RolledBack })
				p.awaitMachines(0)
				p.cloud.set(func() { p.cloud.faults["create"], p.cloud.bootTime = nil, time.Second })
				p.growTo(1)
				p.awaitHealthy()
			})
		})
	}
}

func TestNodePoolChangesNothingWhileTheProviderCannotList(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(1)
		p.cloud.set(func() { p.cloud.faults["list"] = errHangs })
		p.restart()
		p.push(poolFiles(workers, 1))
		p.awaitFinding(object.PoolProviderFailing)
		if running := p.inPhase(object.MachineRunning); len(running) != 1 {
			t.Errorf("the running machines are %v, want the one", running)
		}
		p.cloud.set(func() { clear(p.cloud.faults) })
		p.awaitMachines(0)
	})
}

// The leader is lost after each step: each write of a Machine, and each call before and after it takes effect.
func TestNodePoolSurvivesAChangeOfLeaderAfterEveryStep(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		seen := map[string]bool{}
		interrupt := func(done func(state.Reader) bool) func(state.Reader) bool {
			return func(r state.Reader) bool {
				steps := p.cloud.names()
				p.cloud.set(func() { steps = append(steps, p.cloud.calls...) })
				for m := range state.List[*object.Machine](r, "") {
					_, hasNode := state.Get[*corev1.Node](r, state.KeyOf(m))
					steps = append(steps, fmt.Sprint(m.Name, m.Status.Phase, m.Status.Message, hasNode),
						fmt.Sprint(m.Name, m.Status.Phase, slices.Contains(p.cloud.names(), m.Name)))
				}
				before := len(seen)
				for _, step := range steps {
					seen[step] = true
				}
				if len(seen) > before {
					p.restart()
					return false
				}
				return done(r)
			}
		}
		p.push(poolFiles(workers, 3))
		p.await("the commit converges", interrupt(servertest.Converged(3)))
		created := p.cloud.names()
		p.push(poolFiles(workers, 1))
		p.await("the machines are gone", interrupt(func(r state.Reader) bool {
			return servertest.Converged(1)(r) && state.Len[*object.Machine](r) == 0
		}))
		p.awaitMachines(0)
		if len(created) != 2 {
			t.Fatalf("the machines were %v, want 2", created)
		}
		calls := p.cloud.count("create")
		if calls <= 2 || calls != p.cloud.count("create "+created[0])+p.cloud.count("create "+created[1]) {
			t.Error("want repeated creations, but only of these two machines")
		}
	})
}

// One machine reports back at once, one late, one was on its way and has lost its token, and two are not the cluster's.
func TestP12RebuildKeepsMachinesAndLeaksNone(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(2)
		joined := p.cloud.names()
		p.push(poolFiles(workers, 4))
		p.await("a machine boots", func(state.Reader) bool { return len(p.cloud.names()) == 3 })
		p.git.commit(poolFiles(workers, 3), "revert")
		foreign := []string{"handmade", "workers-000000-bcdfg"}
		p.cloud.set(func() {
			p.cloud.machines[joined[1]].powerOff()
			for _, name := range foreign {
				p.cloud.machines[name] = p.cloud.newMachine("workers")
			}
		})
		p.rebuild("raft")
		p.awaitFinding(object.PoolMachinesMissing)
		time.Sleep(4 * time.Minute) // longer than joinTimeout
		if missing := p.inPhase(object.MachineMissing); len(missing) != 2 || p.cloud.count("delete") > 0 {
			t.Fatalf("the missing machines are %v, want 2, and none deleted", missing)
		}
		p.cloud.set(func() { p.cloud.powerOn(joined[1], p.cloud.machines[joined[1]], nil) })
		p.await("the late machine is back", func(state.Reader) bool {
			return slices.Contains(p.inPhase(object.MachineRunning), joined[1])
		})
		p.push(poolFiles(workers, 1))
		statetest.Update(t, p.server.Load().Store, func(tx *state.Txn) { // a day passes
			for _, m := range slices.Collect(state.List[*object.Machine](tx, "")) {
				m = m.DeepCopy()
				m.Status.Since = metav1.NewTime(m.Status.Since.Add(-24 * time.Hour))
				tx.SetStatus(m)
			}
		})
		p.await("only the foreign machines are left", func(r state.Reader) bool {
			return state.Len[*object.Machine](r) == 2 && slices.Equal(p.cloud.names(), foreign)
		})
		p.awaitFinding(object.PoolForeignMachines)
	})
}

// With a new CA, only a node that joins proves that its machine belongs to this cluster.
func TestP12RebuildWithANewCAAdoptsOnlyMachinesThatJoin(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(2)
		names, pods := p.cloud.names(), servertest.UIDs(p.view())
		p.rebuild(".")
		p.awaitMachines(2)
		p.await("the commit converges", servertest.Converged(3))
		if after := servertest.UIDs(p.view()); !slices.Equal(after, pods) || !slices.Equal(p.cloud.names(), names) {
			t.Errorf("the Pods %v became %v, on %v", pods, after, p.cloud.names())
		}
		p.cloud.set(func() { p.cloud.machines[names[1]].powerOff() })
		p.git.commit(poolFiles("", 1), "remove the pool")
		p.rebuild(".")
		p.await("the machine that joined is gone", func(state.Reader) bool { return len(p.cloud.names()) == 1 })
		if f := p.awaitFinding(object.PoolForeignMachines); !strings.Contains(f.Cause, names[1]) {
			t.Errorf("the finding is %q", f.Cause)
		}
	})
}

func TestNodePoolRemovedFromGitHandsOverItsPods(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(2)
		p.push(poolFiles("", 3))
		p.awaitFinding(object.PoolAboveMaximum)

		p.push(poolFiles(strings.Replace(workers, "workers", "newer", 1), 3))
		fewest := 3
		p.await("the old pool is gone", func(r state.Reader) bool {
			fewest = min(fewest, servertest.ReadyCount(r))
			_, exists := state.Get[*object.NodePool](r, state.Key{Name: "workers"})
			return !exists
		})
		p.awaitMachines(2)
		p.awaitHealthy()
		if created := p.cloud.count("create newer"); created != 2 || fewest < 2 {
			t.Errorf("%d machines were created, and once only %d Pods were Ready", created, fewest)
		}
	})
}

func TestNodePoolReplacesAMachineThatDisappears(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(1)
		lost := p.cloud.names()[0]
		p.cloud.set(func() {
			p.cloud.machines[lost].powerOff()
			delete(p.cloud.machines, lost)
		})
		p.awaitMachines(1)
		p.await("both Pods are Ready", func(r state.Reader) bool { return servertest.ReadyCount(r) == 2 })
		p.awaitHealthy()
	})
}

// The recommendation is 3 CPUs, and each node has 4. The declared size would always fit on n1.
func TestNodePoolGrowsForVerticalAutoscalerAsPlanned(t *testing.T) {
	const autoscaler = `{apiVersion: autoscaling.k8s.io/v1, kind: VerticalPodAutoscaler, metadata: {name: web}, spec: {
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: web},
  resourcePolicy: {containerPolicies: [{containerName: app, controlledResources: [cpu], minAllowed: {cpu: 3}}]}}}`
	files := func(replicas int) map[string][]byte {
		files := poolFiles(workers, replicas)
		files["web.yaml"] = bytes.Replace(files["web.yaml"], []byte("cpu: 3"), []byte("cpu: 100m"), 1)
		files["autoscaler.yaml"] = []byte(autoscaler)
		return files
	}
	withPools(t, func(t *testing.T, p *poolCluster) {
		awaitRecommendedPods := func(want int) {
			t.Helper()
			p.await(fmt.Sprint(want, " Pods have the recommended size"), func(r state.Reader) bool {
				large := 0
				for pod := range state.List[*corev1.Pod](r, "") {
					if podstatus.PodReady(pod) && pod.Spec.Containers[0].Resources.Requests.Cpu().Value() == 3 {
						large++
					}
				}
				return large == want && servertest.Converged(want)(r)
			})
			p.awaitMachines(want - 1)
		}
		p.push(files(2))
		awaitRecommendedPods(2)

		if unchanged := p.plan(files(2)); unchanged.Replaced > 0 || len(unchanged.Machines) > 0 {
			t.Errorf("the plan of the active commit is %+v", unchanged)
		}
		want := []effect.AddedMachines{{Pool: "workers", Added: 1, Total: 2, Max: 4}}
		if diff := cmp.Diff(want, p.plan(files(3)).Machines); diff != "" {
			t.Errorf("the machines of the plan:\n%s", diff)
		}
		p.push(files(3))
		awaitRecommendedPods(3)
		if created := p.cloud.count("create"); created != 2 {
			t.Errorf("%d machines were created, want 2", created)
		}
	})
}

func TestNodePoolWithoutAProvider(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(1)
		p.provider = nil
		p.restart()
		if f := p.awaitFinding(object.PoolNoProvider); !strings.Contains(f.Cause, "--node-provider") {
			t.Errorf("the finding is %q", f.Cause)
		}
		planned := p.plan(poolFiles(workers, 3))
		if planned.Unschedulable != 1 || !planned.NoNodeProvider || planned.Machines != nil {
			t.Errorf("the plan is %+v", planned)
		}
		p.push(poolFiles(workers, 1))
		time.Sleep(time.Minute)
		synctest.Wait()
		if running := p.inPhase(object.MachineRunning); len(running) != 1 {
			t.Errorf("the running machines are %v, want the one that nobody could delete", running)
		}
	})
}

func TestNodePoolDrainsOnePodOfAWorkloadAtATime(t *testing.T) {
	withPools(t, func(t *testing.T, p *poolCluster) {
		p.growTo(1)
		files := poolFiles(workers, 2)
		files["api.yaml"] = []byte(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: api}, spec: {replicas: 4,
  selector: {matchLabels: {app: api}}, template: {metadata: {labels: {app: api}}, spec: {
  containers: [{name: app, image: "app:1", readinessProbe: {exec: {command: [ok]}, initialDelaySeconds: 5}}]}}}}`)
		p.push(files)
		p.await("the commit converges", servertest.Converged(6))
		onMachine := slices.Collect(state.ListBy(p.view(), tables.PodsByNode, p.cloud.names()[0]))
		if len(onMachine) < 3 {
			t.Fatalf("the machine has %d Pods: the test proves nothing", len(onMachine))
		}
		files["web.yaml"] = poolFiles(workers, 0)["web.yaml"]
		p.push(files)
		fewest := 4
		p.await("the machine is gone", func(r state.Reader) bool {
			serving := 0
			for pod := range state.List[*corev1.Pod](r, "") {
				if pod.Labels["app"] == "api" && pod.DeletionTimestamp == nil && podstatus.PodReady(pod) {
					serving++
				}
			}
			fewest = min(fewest, serving)
			return state.Len[*object.Machine](r) == 0
		})
		if fewest != 3 {
			t.Errorf("at worst, %d of 4 Pods were serving, want 3", fewest)
		}
	})
}

func TestNodePoolShrinksUnderPodsThatMustSpreadOverHosts(t *testing.T) {
	for minDomains, wantMachines := range map[int]int{1: 0, 2: 1} {
		t.Run(fmt.Sprint("minDomains ", minDomains), func(t *testing.T) {
			withPools(t, func(t *testing.T, p *poolCluster) {
				p.growTo(2)
				files := poolFiles(workers, 3)
				files["api.yaml"] = fmt.Appendf(nil, `{apiVersion: apps/v1, kind: Deployment, metadata: {name: api},
  spec: {replicas: 3, selector: {matchLabels: {app: api}}, template: {metadata: {labels: {app: api}}, spec: {
  topologySpreadConstraints: [{maxSkew: 2, minDomains: %d, topologyKey: kubernetes.io/hostname,
  whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: api}}}],
  containers: [{name: app, image: "app:1"}]}}}}`, minDomains)
				p.push(files)
				p.await("the commit converges", servertest.Converged(6))
				maps.Copy(files, poolFiles(workers, 1))
				p.push(files)
				p.awaitMachines(wantMachines)
				time.Sleep(2 * time.Minute)
				p.await("every Pod runs", servertest.Converged(4))
				created, left := p.cloud.count("create"), p.cloud.names()
				if created != 2 || len(left) != wantMachines {
					t.Errorf("%d machines were created and %v are left, want 2 and %d", created, left, wantMachines)
				}
			})
		})
	}
}
