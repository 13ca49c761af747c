package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const idleProject = "services: {idle: {image: app:1}}"

// unprobedWorkload returns a workload with the image app:TAG and no probe.
func unprobedWorkload(kind, spec string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: %s, metadata: {name: web}, spec: {%s,
  selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: app, image: "app:TAG"}]}}}}`, kind, spec)
}

// activateTag commits a project or a manifest with an image tag, and waits until the commit is active.
func (c *projectCluster) activateTag(text, tag string) {
	text = strings.ReplaceAll(text, "TAG", tag)
	files := projectFiles(idleProject, text)
	if strings.HasPrefix(text, "services:") {
		files = projectFiles(text, "")
	}
	before := tables.Cluster(c.view()).Status.Revision
	c.git.commit(files, "change")
	c.awaitState("the commit is active", func(r state.Reader) bool {
		return tables.Cluster(r).Status.Revision != before
	})
}

func activePhase(r state.Reader) string {
	revision, _ := state.Get[*object.Revision](r, state.Key{Name: tables.Cluster(r).Status.Revision})
	return revision.Status.Phase
}

// rollOutTag is like activateTag, and returns how long the commit then takes to converge.
func (c *projectCluster) rollOutTag(text, tag string) time.Duration {
	c.activateTag(text, tag)
	start := time.Now()
	c.awaitState("the commit converges", func(r state.Reader) bool {
		return activePhase(r) == object.RevisionConverged
	})
	if slices.ContainsFunc(slices.Collect(state.List[*corev1.Pod](c.view(), "")), uptime.JustStarted) {
		c.t.Error("the commit has converged before all Pods have stayed up")
	}
	return time.Since(start)
}

func TestP15CrashWithoutProbeNeverConverges(t *testing.T) {
	t.Parallel()
	const surge = "updateStrategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}"
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: a, image: "app:TAG"}]}}`
	for name, tc := range map[string]struct {
		text string
		kept int // old Pods
	}{
		"Compose":              {`services: {web: {image: "app:TAG", restart: always}}`, 0},
		"Deployment":           {unprobedWorkload("Deployment", "replicas: 3"), 3},
		"StatefulSet":          {unprobedWorkload("StatefulSet", "replicas: 3"), 2},
		"DaemonSet":            {unprobedWorkload("DaemonSet", "minReadySeconds: 0"), 0},
		"DaemonSet with surge": {unprobedWorkload("DaemonSet", surge), 1},
		"Pod":                  {pod, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runProject(t, idleProject, func(t *testing.T, c *projectCluster) {
				c.nodes["n1"].engine.Behave(behaviourOf)
				c.rollOutTag(tc.text, "2")
				c.activateTag(tc.text, tagCrash)
				time.Sleep(object.ProgressDeadline + time.Minute)
				kept := 0
				for pod := range state.List[*corev1.Pod](c.view(), "") {
					if pod.Spec.Containers[0].Image == "app:2" {
						kept++
					}
				}
				phase := activePhase(c.view()) // Converged would be final
				if phase != object.RevisionFailed || kept != tc.kept {
					t.Errorf("the commit is %s with %d old Pods, want Failed with %d", phase, kept, tc.kept)
				}
				c.rollOutTag(tc.text, "3")
			})
		})
	}
}

func TestUptimeDelayIsBounded(t *testing.T) {
	t.Parallel()
	const oneByOne = "replicas: 8, strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}"
	const chain = `services:
  a: {image: "app:TAG"}
  b: {image: "app:TAG", depends_on: [a]}
  c: {image: "app:TAG", depends_on: [b]}
  d: {image: "app:TAG", depends_on: [c]}`
	for name, tc := range map[string]struct {
		text  string
		limit time.Duration
	}{
		"Deployment":  {unprobedWorkload("Deployment", oneByOne), 5 * time.Second},
		"StatefulSet": {unprobedWorkload("StatefulSet", "replicas: 8"), 5 * time.Second},
		"depends_on":  {chain, 5 * time.Second},
		"healthcheck": {`services: {a: {image: "app:TAG", healthcheck: {test: [CMD, check]}}}`, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runProject(t, idleProject, func(t *testing.T, c *projectCluster) {
				c.rollOutTag(tc.text, "1")
				with := c.rollOutTag(tc.text, "2")
				c.nodes["n1"].engine.WithHeadStart(uptime.Minimum)
				without := c.rollOutTag(tc.text, "3")
				t.Logf("the rollout takes %v with the wait, and %v without", with, without)
				if with-without > tc.limit {
					t.Errorf("the delay is %v, want at most %v", with-without, tc.limit)
				}
			})
		})
	}
}

func TestProjectServicesThatShareNetworkReportAllPorts(t *testing.T) {
	runProject(t, idleProject, func(t *testing.T, c *projectCluster) {
		ports := map[string]uint16{"a": 80, "b": 81}
		c.nodes["n1"].engine.Behave(func(cfg runtime.ContainerConfig) runtimetest.Behaviour {
			return runtimetest.Behaviour{Listens: runtimetest.Ports(ports[cfg.Container.Name])}
		})
		c.push(`services: {a: {image: app:1}, b: {image: app:1, network_mode: "service:a"}}`, "")
		pods := slices.Collect(state.List[*corev1.Pod](c.view(), "shop"))
		sockets, _, _ := listening.Of(pods[0])
		if fmt.Sprint(sockets) != "[0.0.0.0:80 0.0.0.0:81]" {
			t.Errorf("sockets = %v, want ports 80 and 81", sockets)
		}
	})
}

func (c *projectCluster) awaitState(what string, wanted func(state.Reader) bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	if err := c.server.Load().Store.Await(ctx, wanted); err != nil {
		c.t.Fatalf("%s: %v", what, err)
	}
}
