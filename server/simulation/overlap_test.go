package simulation

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// routedProject returns a project whose service web has a route. Its release is the first word of behaviour, and the
// other words say what it does: see behaveAsReleased.
func routedProject(behaviour, more string) string {
	const format = `volumes: {data: {}, uploads: {x-mainstay: {shared: true}}}
services:
  web:
    image: app:1
    restart: always
    command: %s
    x-mainstay: {host: shop.test, port: 80}
    %s
`
	return fmt.Sprintf(format, behaviour, more)
}

// releaseStartup is how long a release takes to listen.
const releaseStartup = 3 * time.Second

func behaveAsReleased(cfg runtime.ContainerConfig) runtimetest.Behaviour {
	does := func(word string) bool { return slices.Contains(cfg.Args, word) }
	return runtimetest.Behaviour{
		HasVolume:   does("has-volume"),
		HasDatabase: does("has-database"),
		IgnoresTerm: does("stops-slowly"),
		Exits:       does("fails-to-import"),
		RunFor:      releaseStartup + 3*time.Second,
		ExitCode:    1,
		Listens: func(uptime time.Duration) []netip.AddrPort {
			if uptime < releaseStartup || does("never-listens") {
				return nil
			}
			return runtimetest.Ports(80)(uptime)
		},
	}
}

// runReleases starts a cluster, and deploys a project.
func runReleases(t *testing.T, compose string, test func(*testing.T, *projectCluster)) {
	const idle = "services: {web: {image: 'app:1', restart: always, scale: 0}}"
	runProject(t, idle, func(t *testing.T, c *projectCluster) {
		engine := c.nodes["n1"].engine
		engine.Behave(behaveAsReleased)
		engine.OnExec(func(_ runtime.Container, command []string) (int, []byte, error) {
			return slices.Index([]string{"true", "false"}, command[0]), nil, nil
		})
		c.git.commit(projectFiles(compose, ""), "begin")
		c.settle()
		c.wantPhase(object.RevisionConverged)
		test(t, c)
	})
}

func (c *projectCluster) phase() string {
	revision, ok := state.Get[*object.Revision](c.view(), state.Key{Name: gitsync.RevisionName(c.git.head.String())})
	if !ok {
		return ""
	}
	return revision.Status.Phase
}

func (c *projectCluster) wantPhase(want string) {
	c.t.Helper()
	if got := c.phase(); got != want {
		c.t.Fatalf("the commit is %s, want %s:\n%s", got, want, c.describe())
	}
}

// runningReleases returns the releases of web that run on the engine, by the addresses of their Pods.
func (c *projectCluster) runningReleases() map[string]string {
	pods, err := c.nodes["n1"].engine.Pods(c.t.Context())
	must(c.t, err)
	releases := map[string]string{}
	for _, pod := range pods {
		isRunning := func(c runtime.Container) bool { return c.Name == "web" && c.State == runtime.Running }
		if slices.ContainsFunc(pod.Containers, isRunning) {
			releases[pod.Sandbox.IP.String()] = pod.Pod.Spec.Containers[0].Args[0]
		}
	}
	return releases
}

// situation returns the releases that run, with a star after those that get requests, such as "v1* v2".
func (c *projectCluster) situation() string {
	releases := c.runningReleases()
	for slice := range state.ListBy(c.view(), tables.SlicesByService, "shop/route-web") {
		for _, e := range slice.Endpoints {
			if getsRequests(slice, e) && releases[e.Addresses[0]] != "" {
				releases[e.Addresses[0]] += "*"
			}
		}
	}
	var words []string
	for _, release := range releases {
		words = append(words, release)
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

func getsRequests(slice *discoveryv1.EndpointSlice, e discoveryv1.Endpoint) bool {
	return *e.Conditions.Ready && !slices.Contains(traffic.StartingAddresses(slice), e.Addresses[0])
}

// rollout is what has been seen after a commit.
type rollout struct {
	situations []string // in their order, without those that lasted less than half a second
	durations  map[string]time.Duration
	overlaps   bool
	phases     map[string]time.Duration // when each began
}

// watch commits a project, and looks at it ten times a second.
func (c *projectCluster) watch(compose string, period time.Duration) rollout {
	const step = 100 * time.Millisecond
	c.git.commit(projectFiles(compose, ""), "change")
	u := rollout{durations: map[string]time.Duration{}, phases: map[string]time.Duration{}}
	var last string
	var lasted time.Duration
	for elapsed := time.Duration(0); elapsed < period; elapsed += step {
		time.Sleep(step)
		synctest.Wait()
		now := c.situation()
		if now != last {
			last, lasted = now, 0
		}
		lasted += step
		if lasted == 5*step {
			u.situations = slices.Compact(append(u.situations, now))
		}
		u.durations[now] += step
		u.overlaps = u.overlaps || strings.Contains(now, " ")
		if _, seen := u.phases[c.phase()]; !seen {
			u.phases[c.phase()] = elapsed
		}
	}
	return u
}

// wantSituations compares what followed the old release's time alone, whose length depends on the next poll.
func (u rollout) wantSituations(t *testing.T, want ...string) {
	t.Helper()
	got := u.situations
	if len(got) > 0 && got[0] == "v1*" {
		got = got[1:]
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the releases that ran and got requests (-want +got):\n%s", diff)
	}
}

func TestP18ServiceWithoutHealthcheckKeepsItsOldContainerDuringTheTrial(t *testing.T) {
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		u := c.watch(routedProject("v2", ""), time.Minute)
		u.wantSituations(t, "v1* v2", "v1 v2*", "v2*")
		if stayed := u.durations["v1 v2*"]; stayed < listening.Trial || stayed > 2*listening.Trial {
			t.Errorf("the old container stayed for %s", stayed)
		}
		c.wantPhase(object.RevisionConverged)
	})
}

func TestCommitConvergesOnceTheOldContainerIsGone(t *testing.T) {
	runReleases(t, routedProject("v1 stops-slowly", ""), func(t *testing.T, c *projectCluster) {
		c.git.commit(projectFiles(routedProject("v2", ""), ""), "change")
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			if got := c.situation(); c.phase() == object.RevisionConverged && got != "v2*" {
				t.Fatalf("the commit has converged with %q", got)
			}
		}
		c.wantPhase(object.RevisionConverged)
	})
}

func TestServiceWithHealthcheckNeedsNoTrial(t *testing.T) {
	const check = "healthcheck: {test: [CMD, 'true']}"
	runReleases(t, routedProject("v1", check), func(t *testing.T, c *projectCluster) {
		u := c.watch(routedProject("v2", check), time.Minute)
		if stayed := u.durations["v1 v2*"]; !u.overlaps || stayed >= listening.Trial {
			t.Errorf("the old container stayed for %s: %q", stayed, u.situations)
		}
		c.wantPhase(object.RevisionConverged)
	})
}

func TestP18OldContainerTakesOverWhenItsSuccessorExits(t *testing.T) {
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		u := c.watch(routedProject("v2 fails-to-import", ""), 2*time.Minute)
		for situation := range u.durations {
			if !strings.HasPrefix(situation, "v1") {
				t.Errorf("the old container was gone: %q", u.situations)
			}
		}
		if exposed := u.durations["v1 v2*"]; exposed == 0 || exposed > 4*time.Second {
			t.Errorf("the new release got requests for %s, want only during its first run", exposed)
		}
		if _, converged := u.phases[object.RevisionConverged]; converged {
			t.Error("the commit has converged")
		}
		c.wantPhase(object.RevisionFailed)
	})
}

func TestP18SuccessorThatHasCrashedNeedsALongerTrial(t *testing.T) {
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		c.nodes["n1"].engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
			b := behaveAsReleased(cfg)
			if cfg.Attempt > 0 { // the node is busy now
				b.RunFor = 20 * time.Second
			}
			return b
		})
		u := c.watch(routedProject("v2 fails-to-import", ""), 2*time.Minute)
		for situation := range u.durations {
			if !strings.HasPrefix(situation, "v1") {
				t.Errorf("the old container was gone: %q", u.situations)
			}
		}
	})
}

func TestP15CommitThatStopsFirstWaitsForTheTrial(t *testing.T) {
	const volume = "volumes: [data:/data]"
	runReleases(t, routedProject("v1", volume), func(t *testing.T, c *projectCluster) {
		u := c.watch(routedProject("v2 fails-to-import", volume), 2*time.Minute)
		if _, converged := u.phases[object.RevisionConverged]; converged {
			t.Error("the commit has converged")
		}
		c.wantPhase(object.RevisionFailed)
	})
}

func TestP18UnhealthyReleaseGetsNoRequests(t *testing.T) {
	runReleases(t, routedProject("v1", "healthcheck: {test: [CMD, 'true']}"), func(t *testing.T, c *projectCluster) {
		u := c.watch(routedProject("v2", "healthcheck: {test: [CMD, 'false']}"), 2*time.Minute)
		u.wantSituations(t, "v1* v2")
	})
}

func TestP18QuickCommitsKeepTheContainerThatServes(t *testing.T) {
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		c.watch(routedProject("v2 never-listens", ""), 30*time.Second).wantSituations(t, "v1* v2")
		u := c.watch(routedProject("v3", ""), time.Minute)
		if !slices.Contains(u.situations, "v1* v3") || u.durations["v2 v3"] > 0 {
			t.Errorf("the wrong container stayed: %q", u.situations)
		}
		c.wantPhase(object.RevisionConverged)
	})
}

func TestP13OnlySharedVolumesHaveTwoWriters(t *testing.T) {
	const startFirst = "\n    deploy: {update_config: {order: start-first}}"
	for name, tc := range map[string]struct {
		first, second, more string
		overlaps            bool
	}{
		"a volume":                   {more: "volumes: [data:/data]"},
		"start-first":                {more: "volumes: [data:/data]" + startFirst},
		"the image's VOLUME":         {first: "has-volume", second: "has-volume"},
		"a VOLUME and start-first":   {first: "has-volume", second: "has-volume", more: startFirst},
		"a VOLUME of the new image":  {second: "has-volume"},
		"a shared and another one":   {more: "volumes: [data:/data, uploads:/uploads]"},
		"a database that is shared":  {second: "has-database", more: "volumes: [uploads:/uploads]"},
		"a shared volume":            {more: "volumes: [uploads:/uploads]", overlaps: true},
		"a volume that is only read": {more: "volumes: ['data:/data:ro']", overlaps: true},
	} {
		t.Run(name, func(t *testing.T) {
			runReleases(t, routedProject("v1 stops-slowly "+tc.first, tc.more), func(t *testing.T, c *projectCluster) {
				u := c.watch(routedProject("v2 "+tc.second, tc.more), time.Minute)
				if u.overlaps != tc.overlaps {
					t.Errorf("overlap is %t: %q", u.overlaps, u.situations)
				}
				c.wantPhase(object.RevisionConverged)
			})
		})
	}
}

func TestSharingOfADatabaseIsRefusedUntilTheSettingIsRemoved(t *testing.T) {
	project := routedProject("v1 has-database", "volumes: [uploads:/uploads]")
	runReleases(t, project, func(t *testing.T, c *projectCluster) {
		mark := func() string {
			key := state.Key{Namespace: "shop", Name: "uploads"}
			claim, _ := state.Get[*corev1.PersistentVolumeClaim](c.view(), key)
			return claim.Annotations[overlap.DatabaseAnnotation]
		}
		project = strings.Replace(project, "v1", "v2", 1)
		c.wantInPlan(project, "although volume uploads is declared shared, because the volume has a database")
		c.push(project, "")
		if mark() == "" {
			t.Error("the claim is not marked")
		}
		c.push(strings.Replace(project, "shared: true", "", 1), "")
		if mark() != "" {
			t.Error("the claim is still marked")
		}
	})
}

func TestServiceStopsFirstIfTwoContainersDoNotFit(t *testing.T) {
	const large = "{apiVersion: v1, kind: LimitRange, metadata: {name: large, namespace: shop}, " +
		"spec: {limits: [{type: Container, defaultRequest: {memory: 5Gi}}]}}"
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		c.push(routedProject("v2", ""), large)
		c.push(routedProject("v3", ""), large)
		c.wantPhase(object.RevisionConverged)
	})
}

func TestP18OldContainerStaysIfItsSuccessorFitsNowhere(t *testing.T) {
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		c.push(routedProject("v2", "deploy: {placement: {constraints: [node.labels.gpu == yes]}}"), "")
		if got := c.situation(); got != "v1*" {
			t.Errorf("%q runs", got)
		}
	})
}

func TestServiceThatListensOnNothingStopsFirst(t *testing.T) {
	runReleases(t, routedProject("v1", ""), func(t *testing.T, c *projectCluster) {
		const stopsFirst = "deploy: {update_config: {order: stop-first}}"
		c.push(routedProject("v2 never-listens stops-slowly", stopsFirst), "")
		if u := c.watch(routedProject("v3 never-listens", ""), time.Minute); u.overlaps {
			t.Errorf("both have run: %q", u.situations)
		}
		if got := c.situation(); !strings.HasPrefix(got, "v3") {
			t.Errorf("%q runs", got)
		}
	})
}

func TestServiceDoesNotWaitForAnotherOneOnItsVolume(t *testing.T) {
	project := func(release string) string {
		const worker = "  worker: {image: 'app:1', restart: always, command: %s never-listens stops-slowly, " +
			"stop_grace_period: 40s, volumes: [data:/data]}\n"
		return routedProject(release, "volumes: [data:/data]") + fmt.Sprintf(worker, release)
	}
	runReleases(t, project("v1"), func(t *testing.T, c *projectCluster) {
		u := c.watch(project("v2"), 2*time.Minute)
		if gap := u.durations[""]; gap > 5*time.Second {
			t.Errorf("web had no container for %s", gap)
		}
		c.wantPhase(object.RevisionConverged)
	})
}

func TestPlanProposesSharedVolumeAndHealthcheck(t *testing.T) {
	const volume = "volumes: [data:/data]"
	runReleases(t, routedProject("v1", volume), func(t *testing.T, c *projectCluster) {
		c.wantInPlan(routedProject("v2", volume),
			"shop/compose.yaml:8:15: note: services.web.volumes[0]: service web stops first",
			"because it writes to volume data", overlap.SharedLine,
			"service web has no healthcheck", overlap.HealthcheckLine(80))

		advised := routedProject("v2", "volumes: [uploads:/data]\n    healthcheck: {test: [CMD, 'true']}")
		if plan := c.plan(advised); strings.Contains(plan, "stops first") || strings.Contains(plan, "no healthcheck") {
			t.Errorf("the plan still has advice:\n%s", plan)
		}
	})
}

func TestPlanNamesEveryReasonForStoppingFirst(t *testing.T) {
	runReleases(t, routedProject("v1 has-volume", ""), func(t *testing.T, c *projectCluster) {
		c.wantInPlan(routedProject("v2 has-volume", ""), "service web stops first because its image has a VOLUME")
		c.wantInPlan(routedProject("v2", "ports: ['3000:80']\n    volumes: [data:/data]"),
			"compose.yaml:8:5: note: services.web.ports: service web stops first because it publishes a port",
			"compose.yaml:9:15: note: services.web.volumes[0]: service web stops first because it writes to volume")
	})
}

func TestAdviceAboutTheImagesVolumeLeadsToOverlap(t *testing.T) {
	shared := func(release string) string {
		return routedProject(release+" has-volume", "volumes: [uploads:"+runtimetest.VolumePath+"]")
	}
	runReleases(t, routedProject("v1 has-volume", ""), func(t *testing.T, c *projectCluster) {
		c.commit(projectFiles(shared("v1"), ""), "use a shared volume\n\nReplace-Mounts: shop/web")
		line := quotedLine(t, c.plan(shared("v2")), "Delete-Volume")
		c.commit(projectFiles(shared("v1"), ""), "delete the earlier files\n\n"+line)
		c.push(shared("v2"), "") // like a restart, this replaces the Pod that has the volume
		if u := c.watch(shared("v3"), time.Minute); !u.overlaps {
			t.Errorf("the service still stops first: %q", u.situations)
		}
		c.wantReasons()
	})
}

func TestPlanAdvisesOnceForProductionAndStaging(t *testing.T) {
	const volume = "volumes: [data:/data]"
	const settings = `{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: lives},
  spec: {compose: [{name: shop, files: [shop/compose.yaml]}, {name: staging, files: [shop/compose.yaml]}]}}`
	withStaging := func(release string) map[string][]byte {
		compose := strings.Replace(routedProject(release, volume), "shop.test", "'${COMPOSE_PROJECT_NAME}.test'", 1)
		return map[string][]byte{"mainstay.yaml": []byte(settings), "shop/compose.yaml": []byte(compose)}
	}
	runReleases(t, routedProject("v1", volume), func(t *testing.T, c *projectCluster) {
		c.git.commit(withStaging("v1"), "add staging")
		c.settle()
		c.wantPhase(object.RevisionConverged)
		if plan := c.planFiles(withStaging("v2")); strings.Count(plan, "stops first because it writes") != 1 {
			t.Errorf("want the advice once:\n%s", plan)
		}
	})
}

// writeTree returns a new directory with files.
func writeTree(t *testing.T, files map[string][]byte) string {
	dir := t.TempDir()
	for name, content := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	return dir
}

// plan returns what `mainstay plan` prints for a project.
func (c *projectCluster) plan(compose string) string { return c.planFiles(projectFiles(compose, "")) }

func (c *projectCluster) planFiles(files map[string][]byte) string {
	dir := writeTree(c.t, files)
	kubeconfig := (&life{t: c.t, cluster: c.lifeCluster}).writeKubeconfigFor("ada", pki.GroupViewers)
	_, text := servertest.RunCLI(c.t, kubeconfig, "plan "+dir)
	return strings.Join(strings.Fields(text), " ")
}

func (c *projectCluster) wantInPlan(compose string, parts ...string) {
	c.t.Helper()
	servertest.ExpectTexts(c.t, "the plan", c.plan(compose), parts...)
}

func TestP18PushDuringAStopLeavesNoServiceDown(t *testing.T) {
	const project = `services:
  chat: {build: ., restart: always, command: serve, volumes: [data:/data]}
volumes: {data: {}}
`
	for _, step := range []string{"sleep 100", "exit 1"} {
		t.Run(step, func(t *testing.T) {
			onTeamCluster(t, project, func(t *testing.T, c *teamCluster) {
				oldImage := c.serving("chat").Spec.Containers[0].Image
				c.release(noFault)
				c.await("chat does not stop", func() bool { return c.serving("chat") == nil })
				c.edit("shop/Dockerfile", "echo compiled", step)
				c.edit("mainstay.yaml", "rollbackOnFailure: true", "rollbackOnFailure: false")
				c.commit("a second push")
				time.Sleep(25 * time.Second)
				if pod := c.serving("chat"); pod == nil || pod.Spec.Containers[0].Image != oldImage {
					t.Fatalf("the old release does not serve:\n%s", c.cli("ps"))
				}
				c.release(noFault)
				c.awaitPhase(object.RevisionConverged)
				if c.serving("chat").Spec.Containers[0].Image == oldImage {
					t.Error("the old release still serves")
				}
			})
		})
	}
}
