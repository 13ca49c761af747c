package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// webAddress is the cluster IP of Service web.
const webAddress = "10.96.0.200"

// shop is what the fleet runs: two Services, one of them with a node port, and a Pod whose prober sends requests to
// both by name.
var shop = map[string]string{
	"mainstay.yaml": aCluster + "spec: {evictAfter: 5s}\n",
	"web.yaml":      web("hello:1.0"),
	"api.yaml":      deployment("api", "hello:1.0", 3) + service("api", "ClusterIP", "", ""),
	"probe.yaml": `apiVersion: v1
kind: Pod
metadata: {name: probe}
spec:
  nodeName: n1
  containers:
  - name: app
    image: probe:1.0
    ports: [{containerPort: 9000, hostPort: 9000}]
    args:
    - ":9000"
    - http://` + webAddress + `/
    - http://web/
    - http://web.default.svc.cluster.local/healthz
    - http://api.default/
`,
}

// web returns the Deployment and the Service web.
func web(image string) string {
	return deployment("web", image, 6) + service("web", "NodePort", "nodePort: 30080", "clusterIP: "+webAddress)
}

// service returns a Service, with additional fields of its port and of its spec.
func service(app, kind, port, spec string) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Service
metadata: {name: %[1]s}
spec:
  type: %[2]s
  selector: {app: %[1]s}
  ports:
  - port: 80
    targetPort: http
    %[3]s
  %[4]s
`, app, kind, port, spec)
}

// shopPods is the number of Pods in shop.
const shopPods = 10

// probes returns the prober in a Pod and a new one outside the cluster, which sends requests to the given nodes.
func (f *fleet) probes(t testing.TB, through ...*member) []prober {
	t.Helper()
	var urls []string
	for _, m := range through {
		urls = append(urls, "http://"+m.host.IP.String()+nodePort+"/")
	}
	outside := f.probe(t, urls...)
	return []prober{outside, {at: f.nodes[0].host.IP.String() + probePort}}
}

// undisturbed runs fault, and fails the test if a container was touched or a request failed.
func (f *fleet) undisturbed(t *testing.T, probers []prober, fault func()) {
	t.Helper()
	f.ready(t, shopPods)
	f.undisturbedOn(t, f.nodes, probers, fault)
}

// undisturbedOn is like undisturbed, but only looks at the containers of the given nodes.
func (f *fleet) undisturbedOn(t *testing.T, nodes []*member, probers []prober, fault func()) {
	t.Helper()
	before := f.containersOn(t, nodes...)
	var counts []map[string]tally
	for _, p := range probers {
		counts = append(counts, p.steady(t, patience))
	}
	fault()
	time.Sleep(2 * time.Second) // send more requests, which the fault could still break
	for i, p := range probers {
		p.faultless(t, counts[i])
	}
	if diff := cmp.Diff(before, f.containersOn(t, nodes...)); diff != "" {
		t.Errorf("containers were touched (-before +after):\n%s", diff)
	}
}

func TestManyNodes(t *testing.T) {
	t.Parallel() // This test mostly waits.
	f := newFleet(t, 3, shop)
	n1 := f.nodes[0]
	n2 := f.nodes[1]
	n3 := f.nodes[2]
	probers := f.probes(t, n1, n2)

	t.Run("Services are reached through every node and by name", func(t *testing.T) {
		f.undisturbed(t, probers, func() {})
	})
	t.Run("agents are killed", func(t *testing.T) {
		// A DNS request to an agent that is being killed is lost, so the prober in the Pod only counts requests by
		// address.
		byAddress := probers[1].only("http://" + webAddress + "/")
		f.undisturbed(t, []prober{probers[0], byAddress}, func() {
			for _, m := range f.nodes {
				m.kill(t)
				time.Sleep(time.Second) // send requests while no agent runs
				f.startAgent(t, m)
				f.awaitDNS(t, m) // it answers DNS requests for the next node while that has no agent
			}
		})
	})
	t.Run("agents restart", func(t *testing.T) {
		f.undisturbed(t, probers, func() {
			for _, m := range f.nodes {
				m.stop(t)
				f.startAgent(t, m)
				f.awaitDNS(t, m) // until then, agents of other nodes answer its Pods
			}
		})
	})
	t.Run("the server restarts", func(t *testing.T) {
		f.undisturbed(t, probers, func() {
			f.kill(t)
			time.Sleep(3 * time.Second) // send requests while no server runs
			f.serve(t)
			f.awaitNode(t, "n3", "Ready")
		})
	})
	t.Run("an engine with live-restore is killed", func(t *testing.T) {
		f.undisturbed(t, probers, func() {
			n2.host.KillEngine(t)
			time.Sleep(time.Second) // send requests while no engine runs
			n2.host.StartEngine(t)
		})
	})
	t.Run("a rollout fails no request", func(t *testing.T) {
		before := probers[0].steady(t, patience)
		f.converge(t, f.commit(t, "web 2.0", map[string]string{"web.yaml": web("hello:2.0")}))
		probers[0].faultless(t, before)
	})
	t.Run("NetworkPolicies hold between hosts", f.policiesBetweenHosts)
	t.Run("a node is cut off from the server and comes back", func(t *testing.T) {
		f.undisturbed(t, probers, func() {
			f.drop(t, "ip saddr "+n3.host.IP.String())
			time.Sleep(10 * time.Second) // not long enough to make the node NotReady
			f.stopDropping(t)
			f.awaitNode(t, "n3", "Ready")
		})
	})
	t.Run("packets to the server are lost", func(t *testing.T) { f.packetLoss(t, probers) })
	t.Run("a node can track no more connections", func(t *testing.T) { f.conntrackFull(t, n3, probers) })
	t.Run("a node's firewall rules are deleted", func(t *testing.T) { f.rulesDeleted(t, n2, probers) })
	t.Run("an engine has lookalikes of our containers", func(t *testing.T) { f.lookalikes(t, n3, probers) })
	t.Run("LoadBalancers answer, whichever node dies", f.loadBalancers)
	t.Run("a node dies and returns", func(t *testing.T) { f.nodeDies(t, n3, probers) })
	t.Run("cleanup leaves hosts as they were", func(t *testing.T) { f.nodeLeaves(t, n3) })
}

// untouched fails the test if a container of before is gone or was restarted. after may have more containers.
func untouched(t *testing.T, before, after map[string]container) {
	t.Helper()
	for name, c := range before {
		if diff := cmp.Diff(c, after[name]); diff != "" {
			t.Errorf("%s was touched:\n%s", name, diff)
		}
	}
}

// nodeDies disconnects a node until all its Pods were replaced on others, and connects it again.
func (f *fleet) nodeDies(t *testing.T, dead *member, probers []prober) {
	living := slices.DeleteFunc(slices.Clone(f.nodes), func(m *member) bool { return m == dead })
	before := f.containersOn(t, living...)
	if len(dead.containers(t)) == 0 {
		t.Fatalf("nothing runs on %s, so this test proves nothing", dead.name)
	}
	begun := time.Now()
	dead.host.Run(t, "ip", "link", "set", "eth0", "down")
	f.awaitNode(t, dead.name, "NotReady")
	t.Logf("NotReady after %s", time.Since(begun))
	f.eventually(t, "the Pods of "+dead.name+" are replaced", func() error { return f.runsElsewhere(dead.name) })
	t.Logf("replaced after %s", time.Since(begun))
	for _, p := range probers {
		p.steady(t, patience) // requests fail until the endpoints on the dead node are gone
	}
	f.eventually(t, "the Pods of "+dead.name+" run elsewhere", func() error { return f.runsElsewhere(dead.name) })
	t.Logf("steady after %s", time.Since(begun))
	untouched(t, before, f.containersOn(t, living...))
	f.undisturbedOn(t, living, probers, func() {
		dead.host.Run(t, "ip", "link", "set", "eth0", "up")
		dead.host.Run(t, "ip", "route", "add", "default", "via", f.network.Gateway().String())
		f.awaitNode(t, dead.name, "Ready")
		f.eventually(t, "the replaced Pods are gone from "+dead.name, func() error {
			if left := dead.containers(t); len(left) > 0 {
				return fmt.Errorf("%d containers", len(left))
			}
			return nil
		})
	})
}

// runsElsewhere returns an error unless every Pod of shop is Ready on a node other than the given one.
func (f *fleet) runsElsewhere(node string) error {
	out, err := f.try("get", "pods", "-o", "wide")
	if err != nil {
		return err
	}
	ready := 0
	for line := range strings.Lines(out) {
		running := strings.Contains(line, " 1/1 ") && strings.Contains(line, " Running ")
		if running && !slices.Contains(strings.Fields(line), node) {
			ready++
		}
	}
	if ready != shopPods {
		return errors.New(out)
	}
	return nil
}
