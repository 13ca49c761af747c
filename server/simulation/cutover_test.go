package simulation

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// The settings of the services in these tests.
const (
	hasHost       = "x-mainstay: {host: shop.test, port: 80}"
	startsFirst   = "deploy: {update_config: {order: start-first}}"
	staysHealthy  = "healthcheck: {test: [CMD, 'true']}"
	neverHealthy  = "healthcheck: {test: [CMD, 'false']}"
	needsApp      = "depends_on: [app]"
	needsFitApp   = "depends_on: {app: {condition: service_healthy}}"
	slowStartTime = 20 * time.Second
)

// service returns a Compose service. See routedProject for behaviour.
func service(name, behaviour string, settings ...string) string {
	const format = "  %s: {image: 'app:1', restart: always, command: %s, %s}\n"
	settings = slices.DeleteFunc(settings, func(s string) bool { return s == "" })
	return fmt.Sprintf(format, name, behaviour, strings.Join(settings, ", "))
}

func services(all ...string) string { return "services:\n" + strings.Join(all, "") }

// runCutovers is like runReleases, but a release can also be slow to listen.
func runCutovers(t *testing.T, compose string, test func(*testing.T, *projectCluster)) {
	runReleases(t, compose, func(t *testing.T, c *projectCluster) {
		c.nodes["n1"].engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
			if slices.Contains(cfg.Args, "exits") {
				return exitsWith(0, time.Second)
			}
			b := behaveAsReleased(cfg)
			if listens := b.Listens; slices.Contains(cfg.Args, "slow") {
				b.Listens = func(uptime time.Duration) []netip.AddrPort { return listens(uptime - slowStartTime) }
			}
			return b
		})
		test(t, c)
	})
}

// moment is what a project does at one time. Both maps list releases by service, such as "v1 v2".
type moment struct{ running, serving map[string]string }

func (c *projectCluster) moment() moment {
	pods, err := c.nodes["n1"].engine.Pods(c.t.Context())
	must(c.t, err)
	m := moment{running: map[string]string{}, serving: map[string]string{}}
	add := func(to map[string]string, service, release string) {
		releases := append(strings.Fields(to[service]), release)
		slices.Sort(releases)
		to[service] = strings.Join(slices.Compact(releases), " ")
	}
	for _, pod := range pods {
		if !slices.ContainsFunc(pod.Containers, func(c runtime.Container) bool { return c.State == runtime.Running }) {
			continue
		}
		service, release := pod.Pod.Spec.Containers[0].Name, pod.Pod.Spec.Containers[0].Args[0]
		add(m.running, service, release)
		for slice := range state.ListBy(c.view(), tables.SlicesByService, "shop/"+service) {
			for _, e := range slice.Endpoints {
				if e.Addresses[0] == pod.Sandbox.IP.String() && getsRequests(slice, e) && !*e.Conditions.Terminating {
					add(m.serving, service, release)
				}
			}
		}
	}
	return m
}

// history is the moments after a commit, without repeats.
type history []moment

func (c *projectCluster) follow(compose string, period time.Duration) (h history) {
	const step = 100 * time.Millisecond
	c.git.commit(projectFiles(compose, ""), "change")
	for range period / step {
		time.Sleep(step)
		synctest.Wait()
		m := c.moment()
		if len(h) == 0 || !maps.Equal(m.running, h[len(h)-1].running) || !maps.Equal(m.serving, h[len(h)-1].serving) {
			h = append(h, m)
		}
	}
	return h
}

func (h history) String() string {
	var text strings.Builder
	for _, m := range h {
		fmt.Fprintf(&text, "\nrunning %v, serving %v", m.running, m.serving)
	}
	return text.String()
}

// wantServing checks the releases that have had the traffic of app and nginx, which must always be the same.
func (h history) wantServing(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, m := range h {
		if m.serving["app"] != m.serving["nginx"] {
			t.Fatalf("two releases had traffic: %s", h)
		}
		got = append(got, m.serving["app"])
	}
	if !slices.Equal(slices.Compact(got), want) {
		t.Fatalf("want the traffic to go to %q: %s", want, h)
	}
}

// first returns the index of the first moment at which a release of a service has had its traffic alone.
func (h history) first(service, release string) int {
	return slices.IndexFunc(h, func(m moment) bool { return m.serving[service] == release })
}

func TestProjectSwitchesInOneStep(t *testing.T) {
	for name, tc := range map[string]struct{ app, nginx, ofApp, ofNginx string }{
		"the application is slow":       {app: "slow", ofNginx: needsApp},
		"nginx is slow":                 {nginx: "slow", ofNginx: needsApp},
		"nginx needs a healthy one":     {nginx: "slow", ofApp: staysHealthy, ofNginx: needsFitApp},
		"neither depends on the other":  {app: "slow"},
		"nginx has three replicas":      {app: "slow", ofNginx: "scale: 3"},
		"three replicas start too late": {nginx: "slow", ofNginx: "scale: 3"},
	} {
		t.Run(name, func(t *testing.T) {
			project := func(app, nginx string) string {
				return services(
					service("app", app, startsFirst, tc.ofApp),
					service("nginx", nginx, hasHost, tc.ofNginx))
			}
			runCutovers(t, project("v1", "v1"), func(t *testing.T, c *projectCluster) {
				h := c.follow(project("v2 "+tc.app, "v2 "+tc.nginx), 90*time.Second)
				h.wantServing(t, "v1", "v2")
				c.wantPhase(object.RevisionConverged)
				if last := h[len(h)-1]; last.running["app"] != "v2" || last.running["nginx"] != "v2" {
					t.Errorf("old containers are left: %s", h)
				}
			})
		})
	}
}

func TestP18ReleaseThatFailsInOneServiceSwitchesNone(t *testing.T) {
	project := func(release, appCheck, nginxCheck string) string {
		return services(
			service("app", release, startsFirst, appCheck),
			service("nginx", release, hasHost, needsApp, nginxCheck),
			service("worker", release+" never-listens"))
	}
	for culprit, next := range map[string]string{
		"app":   project("v2", neverHealthy, staysHealthy),
		"nginx": project("v2", staysHealthy, neverHealthy),
	} {
		t.Run(culprit, func(t *testing.T) {
			runCutovers(t, project("v1", staysHealthy, staysHealthy), func(t *testing.T, c *projectCluster) {
				h := c.follow(next, 12*time.Minute)
				h.wantServing(t, "v1")
				if slices.ContainsFunc(h, func(m moment) bool { return m.running["worker"] != "v1" }) {
					t.Errorf("the worker was stopped: %s", h)
				}
				c.wantPhase(object.RevisionFailed)
				if message := c.head().Message; !strings.HasPrefix(message, "service shop/"+culprit) {
					t.Errorf("the commit has failed with %q", message)
				}

				h = c.follow(project("v3", staysHealthy, staysHealthy), time.Minute)
				h.wantServing(t, "v1", "v3")
				c.wantPhase(object.RevisionConverged)
			})
		})
	}
}

func TestP18ProjectSwitchesBackTogether(t *testing.T) {
	project := func(app, nginx string) string {
		return services(service("app", app, startsFirst), service("nginx", nginx, hasHost, staysHealthy))
	}
	runCutovers(t, project("v1", "v1"), func(t *testing.T, c *projectCluster) {
		c.follow(project("v2 fails-to-import", "v2"), 2*time.Minute).wantServing(t, "v1", "v2", "v1")
	})
}

func TestServiceThatStopsFirstWaitsForTheSwitchUnlessItMayBeNeeded(t *testing.T) {
	for name, tc := range map[string]struct {
		behaviour, own, app string
		waits               bool
	}{
		"a worker":                  {behaviour: "never-listens", waits: true},
		"a worker in depends_on":    {behaviour: "never-listens", app: "depends_on: [other]"},
		"a server from a registry":  {},
		"a proxy before the others": {own: needsApp, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			project := func(release, speed string) string {
				return services(
					service("app", release+speed, hasHost, tc.app),
					service("other", release+" "+tc.behaviour, tc.own))
			}
			runCutovers(t, project("v1", ""), func(t *testing.T, c *projectCluster) {
				h := c.follow(project("v2", " slow"), time.Minute)
				c.wantPhase(object.RevisionConverged)
				if hasWaited := h[h.first("app", "v2")-1].running["other"] == "v1"; hasWaited != tc.waits {
					t.Errorf("want waiting to be %t: %s", tc.waits, h)
				}
			})
		})
	}
}

func TestServiceSwitchesEarlierIfAnotherCannotStartBefore(t *testing.T) {
	for name, tc := range map[string]struct{ between, condition string }{
		"a one-off service":          {"restart: 'no', command: %s exits", "service_completed_successfully"},
		"a service that stops first": {"restart: always, command: %s", "service_started"},
	} {
		t.Run(name, func(t *testing.T) {
			project := func(release, between string) string {
				return services(
					service("app", release, startsFirst, staysHealthy),
					"  between: {image: 'app:1', "+needsFitApp+", "+fmt.Sprintf(between, release)+"}\n",
					service("nginx", release, hasHost, "depends_on: {between: {condition: "+tc.condition+"}}"))
			}
			alone := services(service("app", "v1", startsFirst, staysHealthy))
			runCutovers(t, alone, func(t *testing.T, c *projectCluster) {
				c.push(project("v1", tc.between), "")
				h := c.follow(project("v2", tc.between), time.Minute)
				c.wantPhase(object.RevisionConverged)
				if app, nginx := h.first("app", "v2"), h.first("nginx", "v2"); app < 0 || nginx < app {
					t.Errorf("want app to switch first: %s", h)
				}
			})
		})
	}
}

func TestCommitThatLeavesAFailedServiceAsItIsFailsToo(t *testing.T) {
	project := func(app, check, nginx string) string {
		return services(service("app", app, startsFirst, check), service("nginx", nginx, hasHost))
	}
	runCutovers(t, project("v1", staysHealthy, "v1"), func(t *testing.T, c *projectCluster) {
		c.follow(project("v2", neverHealthy, "v1"), 12*time.Minute).wantServing(t, "v1")
		c.follow(project("v2", neverHealthy, "v3"), 12*time.Minute).wantServing(t, "v1")
		c.wantPhase(object.RevisionFailed)
		if message := c.head().Message; !strings.HasPrefix(message, "service shop/app") {
			t.Errorf("the commit has failed with %q", message)
		}
	})
}
