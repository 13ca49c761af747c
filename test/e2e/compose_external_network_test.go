//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// joiningProject takes the release of web, and the keys of its network.
const joiningProject = `services:
  web:
    image: orders:1
    restart: unless-stopped
    labels: {life: web}
    environment: {RELEASE: "%d", START_DELAY: 500ms}
    deploy: {update_config: {order: start-first}}
    networks: {default: {}, proxy: {%s}}
  api:
    image: busybox:1
    container_name: Shop_API
    init: true
    restart: unless-stopped
    labels: {life: api}
    command: [nc, -ll, -p, "80", -e, netstat, -tn]
    ports: ["18091:80"]
    networks: [default, proxy]
  db:
    image: busybox:1
    init: true
    restart: unless-stopped
    labels: {life: db}
    command: sleep 1d
` + onProxyNetwork

// joiningCluster runs joiningProject beside containers that it does not own.
type joiningCluster struct{ *cluster }

func (c joiningCluster) release(t *testing.T, number int, keys string) (commit string) {
	return c.commit(t, "release", map[string]string{"shop/compose.yaml": fmt.Sprintf(joiningProject, number, keys)})
}

// awaitIn repeats a script in the container with the label life=NAME until it succeeds.
func (c joiningCluster) awaitIn(t *testing.T, name, script string) {
	t.Helper()
	eventually(t, script+" in "+name, func() error {
		out, err := c.tryInService(t, name, script)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// startStranger starts a container on the network proxy that serves the word legacy.
func (c joiningCluster) startStranger(t *testing.T, flags ...string) {
	args := append([]string{"run", "--detach", "--init", "--restart", "always", "--name", "Old_App"}, flags...)
	args = append(args, "--network", "proxy", "--network-alias", "legacy", "--network-alias", "db")
	c.mustDocker(t, append(args, "--label", "life=stranger", "busybox:1",
		"sh", "-c", "echo legacy >/tmp/index.html; exec httpd -f -h /tmp")...)
}

func (c joiningCluster) awaitBothDirections(t *testing.T) {
	t.Helper()
	c.awaitIn(t, "stranger", "timeout 5 wget -qO- web:8080 | grep release")
	c.awaitIn(t, "web", "timeout 5 wget -qO- legacy | grep legacy")
}

func (c joiningCluster) ambassadors(t *testing.T) []string {
	return strings.Fields(c.mustDocker(t, "ps", "--all", "--quiet", "--filter", "label=mainstay.dev/ambassador"))
}

// awaitNoJoinFailure asks the Pods, because health stays Degraded for a while after repeated failures.
func (c joiningCluster) awaitNoJoinFailure(t *testing.T) {
	t.Helper()
	eventually(t, "no Pod reports a failure", func() error {
		out, err := c.try("get", "pods", "-A", "-o", "json")
		if strings.Contains(out, "cannot join") {
			return errors.New("one cannot join a network")
		}
		return err
	})
}

func TestComposeServicesJoinExternalNetworks(t *testing.T) {
	t.Parallel()
	c := joiningCluster{newCluster(t, defaultSettings())}
	c.host.BusyboxImage(t, "busybox:1")
	c.host.NginxImage(t, "nginx:debian")
	c.buildOrdersImage(t)
	c.up(t)
	mustRun(t, "Docker lacks the network", c.sharesMissingNetwork)
	mustRun(t, "the network appears", c.joinsLater)
	mustRun(t, "the rest stays as it was", c.keepsTheRest)
	mustRun(t, "an update loses no request", c.updatesBehindNginx)
	mustRun(t, "P5: Mainstay is down, and the machine restarts", c.survivesRestarts)
	mustRun(t, "P15: the static address is taken", c.reportsFailure)
	mustRun(t, "the network is removed", c.leavesRemovedNetwork)
}

func (c joiningCluster) sharesMissingNetwork(t *testing.T) {
	other := "services:\n" + idleService("other", "networks: [proxy]") + onProxyNetwork
	c.write(t, map[string]string{"other/compose.yaml": other})
	c.converge(t, c.release(t, 1, "aliases: [store]"))
	c.awaitIn(t, "other", "timeout 5 wget -qO- store:8080 | grep release")
	if networks := c.mustDocker(t, "network", "ls"); strings.Contains(networks, "proxy") || len(c.ambassadors(t)) > 0 {
		t.Errorf("ambassadors %v, networks:\n%s", c.ambassadors(t), networks)
	}
	if c.isTiedToNode(t) {
		t.Error("a network that Docker lacks ties the project to its node")
	}
}

func (c joiningCluster) isTiedToNode(t *testing.T) bool {
	return strings.Contains(c.kubectl(t, "get", "namespace", "shop", "-o", "json"), "mainstay.dev/assigned-node")
}

func (c joiningCluster) joinsLater(t *testing.T) {
	const identity = "{{.ID}} {{.Names}}"
	before := c.mustDocker(t, "ps", "--filter", "label=life=web", "--format", identity)
	c.mustDocker(t, "network", "create", "--subnet", "10.213.0.0/24", "proxy")
	c.startStranger(t, "--ip", "10.213.0.50")
	c.awaitBothDirections(t)
	for _, name := range []string{"store", "shop-web-1"} {
		c.inService(t, "stranger", "wget -qO- "+name+":8080 | grep release")
	}
	c.inService(t, "web", "wget -qO- old_app | grep legacy; wget -qO- Old_App.proxy | grep legacy")
	c.awaitIn(t, "stranger", "nc -w 5 Shop_API 80 | grep 10.213.0.50:") // it sees the client's own address
	if after := c.mustDocker(t, "ps", "--filter", "label=life=web", "--format", identity); after != before {
		t.Errorf("the container was %s, and is %s", before, after)
	}
	eventually(t, "the project is tied to its node", func() error {
		if !c.isTiedToNode(t) {
			return errors.New("it has no assigned node")
		}
		return nil
	})
}

func (c joiningCluster) keepsTheRest(t *testing.T) {
	c.inService(t, "web", "ip route | grep '^default .* dev eth0'")
	c.inService(t, "web", "ping -c 1 db | grep 'from 10.244.'") // the project's own service comes first
	c.inService(t, "web", "nslookup -type=a kubernetes.default.svc.cluster.local | grep 10.96.0.1")
	c.inService(t, "other", "wget -qO- store:8080 | grep release")
	c.inService(t, "stranger", "nc -w 5 "+c.host.IP.String()+" 18091 | grep :80")
	c.inService(t, "stranger", "nc -w 5 10.213.0.1 18091 | grep :80")
	c.inService(t, "db", "if nslookup legacy || ip route | grep 10.213.; then exit 1; fi")
}

func (c joiningCluster) updatesBehindNginx(t *testing.T) {
	c.oldServer(t, edgeFiles(map[string]string{"blog.test": "store:8080"})).compose(t, "edge", "create")
	c.mustDocker(t, "start", "edge")
	v := startVisitors(t, c.host.IP.String()+":18090", visitInterval)
	stopsFirst := strings.Replace(fmt.Sprintf(joiningProject, 9, "aliases: [store]"), "start-first", "stop-first", 1)
	c.converge(t, c.commit(t, "stop first", map[string]string{"shop/compose.yaml": stopsFirst}))
	v.awaitRelease(t, 9)
	for number := 2; number <= 3; number++ {
		c.converge(t, c.release(t, number, "aliases: [store]"))
		v.awaitRelease(t, number)
	}
	v.checkNoFailure(t)
	c.mustDocker(t, "rm", "--force", "edge")
	c.awaitIn(t, "web", "true") // it fails while the old container runs too
}

func (c joiningCluster) survivesRestarts(t *testing.T) {
	c.kill(t)
	c.awaitBothDirections(t)
	c.host.StopEngine(t)
	c.host.StartEngine(t, "--live-restore=false") // it kills all containers
	c.awaitIn(t, "stranger", "nslookup -type=a store. | grep 10.213.0.")
	c.up(t)
	c.awaitBothDirections(t)

	for _, id := range c.ambassadors(t) {
		c.mustDocker(t, "network", "disconnect", "proxy", id)
	}
	c.awaitBothDirections(t)
}

func (c joiningCluster) reportsFailure(t *testing.T) {
	const why = "cannot join the Docker network proxy"
	awaitFailure := func() {
		eventually(t, "health says why", func() error {
			out, err := c.try("health")
			if err == nil {
				return errors.New("it is green")
			}
			return findLine(out+err.Error(), why)
		})
	}
	c.release(t, 3, "ipv4_address: 10.213.0.50") // the running container stays
	awaitFailure()
	c.awaitOutput(t, []string{c.bin, "get", "revisions"}, "Active")
	c.awaitOutput(t, []string{c.bin, "get", "events", "-n", "shop"}, "FailedJoinNetwork")
	c.inService(t, "stranger", "timeout 5 wget -qO- store:8080 | grep 'release 3'") // P18
	commit := c.release(t, 4, "ipv4_address: 10.213.0.50")
	c.awaitOutput(t, []string{c.bin, "get", "pods", "-n", "shop"}, "web", "WaitingForNetwork")
	c.awaitOutput(t, []string{c.bin, "get", "endpointslices", "-n", "shop", "-o", "json"}, traffic.StandbyAnnotation)
	c.awaitIn(t, "other", "[ $(nslookup -type=a web. | grep -c 'Address: 10.244.') = 1 ]")
	c.inService(t, "other", "for i in $(seq 20); do wget -qO- web:8080 | grep 'release 3' || exit 1; done")

	c.mustDocker(t, "rm", "--force", "Old_App")
	c.converge(t, commit)
	c.startStranger(t)
	c.awaitIn(t, "stranger", "timeout 5 wget -qO- 10.213.0.50:8080 | grep 'release 4'")
	c.awaitBothDirections(t)
	c.awaitNoJoinFailure(t)
}

func (c joiningCluster) leavesRemovedNetwork(t *testing.T) {
	c.stop(t)
	c.mustDocker(t, "rm", "--force", "Old_App")
	c.mustDocker(t, append([]string{"stop"}, c.ambassadors(t)...)...)
	c.mustDocker(t, "network", "rm", "proxy")
	c.up(t)
	eventually(t, "the ambassadors are gone", func() error {
		if left := c.ambassadors(t); len(left) > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
	c.awaitIn(t, "web", "if nslookup legacy || ip route | grep 10.213.; then exit 1; fi")
	c.inService(t, "other", "wget -qO- web:8080 | grep release")
	c.awaitNoJoinFailure(t)
}
