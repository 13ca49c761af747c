//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// webAddress is the cluster IP of Service web.
const webAddress = "10.96.0.200"

// proberPod sends requests to the Services of the shop. %s is for flags, each followed by a comma.
const proberPod = `apiVersion: v1
kind: Pod
metadata: {name: probe}
spec:
  nodeName: n1
  containers:
  - name: app
    image: probe:1.0
    ports: [{containerPort: 9000, hostPort: 9000}]
    args: [%s ":9000", "http://` + webAddress + `/",
      "http://web/", "http://web.default.svc.cluster.local/healthz", "http://api.default/"]
`

// newShop starts a fleet that runs the shop. engine has additional dockerd flags for the last node.
func newShop(t testing.TB, nodes int, settings map[string]string, engine ...string) *fleet {
	t.Helper()
	f := newServer(t, settings)
	for range nodes - 1 {
		f.addNode(t)
	}
	f.addNode(t, engine...)
	f.deployShop(t)
	return f
}

// newShopWithFastReadiness is like newShop with two nodes, for tests that wait for readiness probes to time out.
func newShopWithFastReadiness(t testing.TB, settings map[string]string) *fleet {
	t.Helper()
	f := newServer(t, settings)
	f.fastReadiness = true
	f.addNode(t)
	f.addNode(t)
	f.deployShop(t)
	return f
}

// deployShop deploys the application of most tests of fleets: Service web with a node port and two Pods on each node,
// Service api with one Pod on each node, and a Pod on the first node that sends requests to both.
func (f *fleet) deployShop(t testing.TB) {
	t.Helper()
	var flags strings.Builder
	for _, arg := range f.probeFlags {
		fmt.Fprintf(&flags, "%q,", arg)
	}
	f.deploy(t, map[string]string{
		"web.yaml":   f.web("hello:1.0"),
		"api.yaml":   f.deployment("api", "hello:1.0", len(f.nodes)) + service("api", "ClusterIP", "", ""),
		"probe.yaml": fmt.Sprintf(proberPod, &flags),
	})
	f.awaitReadyPods(t, f.shopPods())
	for _, m := range f.nodes {
		m.webPod(t, "") // a fault of a node without Pods would prove nothing
	}
	f.awaitWeb(t)
}

// deployment is like the function of that name, but respects fastReadiness.
func (f *fleet) deployment(name, image string, replicas int) string {
	manifest := deployment(name, image, replicas)
	if f.fastReadiness {
		return strings.Replace(manifest, probeTimeout, "timeoutSeconds: 1", 1)
	}
	return manifest
}

// awaitWeb waits until every node serves DNS and reaches every Pod of web. A commit converges as soon as its Pods are
// Ready, which may be before the nodes have updated their rules.
func (f *fleet) awaitWeb(t testing.TB) {
	t.Helper()
	for _, m := range f.nodes {
		f.awaitDNS(t, m)
		f.awaitAllEndpoints(t, m)
	}
}

// awaitAllEndpoints waits until Service web routes requests through a node to all its Pods, and none of them fails.
func (f *fleet) awaitAllEndpoints(t testing.TB, m *fleetNode) {
	t.Helper()
	eventually(t, "all Pods of web respond through "+m.name, func() error {
		got, err := m.respondingPods()
		if err == nil && len(got) != f.webPods() {
			err = fmt.Errorf("%v respond, want %d Pods", got, f.webPods())
		}
		return err
	})
}

// newWeb starts a fleet that runs only the Service web of the shop.
func newWeb(t testing.TB, nodes int) *fleet {
	t.Helper()
	f := newServer(t, defaultSettings())
	for range nodes {
		f.addNode(t)
	}
	f.deploy(t, map[string]string{"web.yaml": f.web("hello:1.0")})
	f.awaitWeb(t)
	return f
}

// web returns the Deployment and the Service web.
func (f *fleet) web(image string) string {
	return f.deployment("web", image, f.webPods()) +
		service("web", "NodePort", "nodePort: 30080", "clusterIP: "+webAddress)
}

func (f *fleet) webPods() int { return 2 * len(f.nodes) }

func (f *fleet) shopPods() int { return f.webPods() + len(f.nodes) + 1 }

// startProbers returns a new prober outside the cluster, which sends requests to the given nodes, and the one in the
// shop.
func (f *fleet) startProbers(t testing.TB, through ...*fleetNode) []prober {
	t.Helper()
	var urls []string
	for _, m := range through {
		urls = append(urls, m.url())
	}
	return []prober{f.startProber(t, urls...), {at: f.nodes[0].host.IP.String() + probePort}}
}

// checkUndisturbed runs fault, and fails the test if a container was touched or a request failed.
func (f *fleet) checkUndisturbed(t *testing.T, probers []prober, fault func()) {
	t.Helper()
	f.awaitReadyPods(t, f.shopPods())
	f.checkUndisturbedOn(t, f.nodes, probers, fault)
}

// checkUndisturbedOn is like checkUndisturbed, but only checks the containers of the given nodes.
func (f *fleet) checkUndisturbedOn(t *testing.T, nodes []*fleetNode, probers []prober, fault func()) {
	t.Helper()
	before := f.containersOn(t, nodes...)
	checkRequests := expectNoFailures(t, probers...)
	fault()
	checkRequests()
	if diff := cmp.Diff(before, f.containersOn(t, nodes...)); diff != "" {
		t.Errorf("containers were touched (-before +after):\n%s", diff)
	}
}

// url returns the URL of Service web's node port on this node.
func (m *fleetNode) url() string { return "http://" + m.host.IP.String() + nodePort + "/" }

// webPod returns a Pod of web on a node, other than the given Pod, and the name of its app container.
func (m *fleetNode) webPod(t testing.TB, not string) (pod, name string) {
	t.Helper()
	for name := range m.containers(t) {
		if rest, ok := strings.CutPrefix(name, "ms_app_"); ok && strings.HasPrefix(rest, "web-") {
			if pod, _, _ = strings.Cut(rest, "_"); pod != not {
				return pod, name
			}
		}
	}
	t.Fatalf("web has too few Pods on %s: %v", m.name, m.containers(t))
	return "", ""
}

// respondingPods sends requests to Service web through a node, and returns the names of the Pods that responded. There
// are so many requests that the chance to miss one of six Pods is below one in ten million.
func (m *fleetNode) respondingPods() (map[string]bool, error) {
	client := http.Client{Timeout: patience / 4, Transport: &http.Transport{DisableKeepAlives: true}}
	found := map[string]bool{}
	for range 100 {
		response, err := client.Get(m.url())
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			return nil, err
		}
		_, rest, _ := strings.Cut(string(text), "from ")
		name, _, _ := strings.Cut(rest, ",")
		found[name] = true
	}
	return found, nil
}

// awaitEndpoint waits until Service web routes requests through this node to the Pod, and none of them fails.
func (m *fleetNode) awaitEndpoint(t testing.TB, pod string) {
	t.Helper()
	eventually(t, pod+" responds through "+m.name, func() error {
		got, err := m.respondingPods()
		if err == nil && !got[pod] {
			err = fmt.Errorf("only %v respond", got)
		}
		return err
	})
}

// runsElsewhere returns an error unless every Pod of the shop is Ready on a node other than the given one.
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
	if ready != f.shopPods() {
		return errors.New(out)
	}
	return nil
}
