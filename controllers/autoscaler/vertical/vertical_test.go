package vertical

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/vpaapi"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const inPlace = "updateMode: InPlaceOrRecreate"

func TestAutoscalerUpdatesPods(t *testing.T) {
	const restarts = smallSize + ", resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]"
	budget := func(spec string) object.Object {
		return parse[*policyv1.PodDisruptionBudget](t, "web", "spec: {selector: {matchLabels: {app: web}}, "+spec+"}")
	}
	for name, tc := range map[string]struct {
		replicas                  int
		container, update, policy string
		mebibytes                 int64 // the load
		node                      string
		other                     object.Object
		running, afterLossOfPods  string
	}{
		"Off": {
			update:  `updateMode: "Off"`,
			running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped", afterLossOfPods: "64Mi/128Mi, 64Mi/128Mi, 0 stopped",
		},
		"Initial": {
			update:  "updateMode: Initial",
			running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped", afterLossOfPods: "250Mi/500Mi, 250Mi/500Mi, 0 stopped",
		},
		"Recreate":          {running: "250Mi/500Mi, 250Mi/500Mi, 2 stopped"},
		"in place":          {update: inPlace, running: "250Mi/500Mi, 250Mi/500Mi, 0 stopped"},
		"one Pod":           {replicas: 1, running: "64Mi/128Mi, 0 stopped, TooFewReplicas"},
		"minReplicas":       {replicas: 1, update: "minReplicas: 1", running: "250Mi/500Mi, 1 stopped"},
		"one Pod is killed": {replicas: 1, mebibytes: 700, running: "423Mi/846Mi, 2 stopped"},
		"killed, in place":  {replicas: 1, mebibytes: 450, update: inPlace, running: "524Mi/1048Mi, 0 stopped"},
		"a larger bump": {
			replicas: 1, mebibytes: 450, policy: "oomMinBumpUp: 1Gi",
			running: "1252Mi/2504Mi, 1 stopped",
		},
		"another QoS class": {container: "resources: {}", update: inPlace, running: "250Mi/0, 250Mi/0, 2 stopped"},
		"never evicts": {
			container: "resources: {}", update: "updateMode: InPlace",
			running: "0/0, 0/0, 0 stopped, NotResizable",
		},
		"maxAllowed":    {policy: "maxAllowed: {memory: 100Mi}", running: "100Mi/200Mi, 100Mi/200Mi, 2 stopped"},
		"RequestsOnly":  {policy: "controlledValues: RequestsOnly", running: "128Mi/128Mi, 128Mi/128Mi, 2 stopped"},
		"only cpu":      {policy: "controlledResources: [cpu]", running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped"},
		"container Off": {policy: `mode: "Off"`, running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped"},
		"a request of zero": {
			container: "resources: {requests: {memory: 0}, limits: {memory: 1Gi}}",
			running:   "250Mi/1Gi, 250Mi/1Gi, 2 stopped",
		},
		"only shrinks": {
			update:  "evictionRequirements: [{resources: [memory], changeRequirement: TargetLowerThanRequests}]",
			running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped",
		},
		"a budget": {other: budget("minAvailable: 2"), running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped, DisruptionBudget"},
		"a budget, in place": {
			other: budget("minAvailable: 2"), update: inPlace,
			running: "250Mi/500Mi, 250Mi/500Mi, 0 stopped",
		},
		"a budget, and a resize that restarts": {
			other: budget("minAvailable: 2"), update: inPlace, container: restarts,
			running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped, DisruptionBudget",
		},
		"a LimitRange": {
			other:   parse[*corev1.LimitRange](t, "max", "spec: {limits: [{type: Container, max: {memory: 300Mi}}]}"),
			running: "150Mi/300Mi, 150Mi/300Mi, 2 stopped, Limited",
		},
		"a quota": {
			other:   parse[*corev1.ResourceQuota](t, "max", "spec: {hard: {memory: 400Mi}}"),
			running: "200Mi/400Mi, 200Mi/400Mi, 2 stopped, Limited",
		},
		"a full node": {
			node:    "130Mi",
			running: "64Mi/128Mi, 64Mi/128Mi, 0 stopped, NoRoom",
		},
		"a small node": {
			replicas: 1, update: "minReplicas: 1", node: "200Mi",
			running: "200Mi/400Mi, 1 stopped, NoRoom", afterLossOfPods: "200Mi/400Mi, 1 stopped, NoRoom",
		},
		"a small node, in place": {
			replicas: 1, update: inPlace, node: "200Mi",
			running: "200Mi/400Mi, 0 stopped, TooFewReplicas",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				objects := []object.Object{
					nodeWith(t, "n1", cmp.Or(tc.node, "8Gi")),
					web(t, cmp.Or(tc.replicas, 2), cmp.Or(tc.container, smallSize)),
					autoscalerWith(t, tc.update, tc.policy),
				}
				if tc.other != nil {
					objects = append(objects, tc.other)
				}
				c := newCluster(t, objects...)
				c.load.Memory = cmp.Or(tc.mebibytes, 50) * mebibyte
				c.runFor(3 * time.Minute)
				c.want("after three minutes", tc.running)
				if tc.afterLossOfPods != "" {
					c.losePods()
					c.runFor(time.Minute)
					c.want("with new Pods", tc.afterLossOfPods)
				}
			})
		})
	}
}

func TestAutoscalerScalesOtherWorkloads(t *testing.T) {
	const template = `template: {metadata: {labels: {app: web}}, spec: {restartPolicy: %s,
  containers: [{name: app, image: web, ` + smallSize + `}]}}`
	service := "selector: {matchLabels: {app: web}}, " + fmt.Sprintf(template, "Always")
	workloads := map[string]func() object.Object{
		"StatefulSet": func() object.Object {
			return parse[*appsv1.StatefulSet](t, "web", "spec: {replicas: 2, "+service+"}")
		},
		"DaemonSet": func() object.Object { return parse[*appsv1.DaemonSet](t, "web", "spec: {"+service+"}") },
		"ReplicaSet": func() object.Object {
			return parse[*appsv1.ReplicaSet](t, "web", "spec: {replicas: 2, "+service+"}")
		},
		"Job": func() object.Object {
			return parse[*batchv1.Job](t, "web", "spec: {parallelism: 2, "+fmt.Sprintf(template, "Never")+"}")
		},
	}
	for _, tc := range []struct{ kind, update, want string }{
		{"StatefulSet", "", "250Mi/500Mi, 250Mi/500Mi, 2 stopped"},
		{"StatefulSet", inPlace, "250Mi/500Mi, 250Mi/500Mi, 0 stopped"},
		{"DaemonSet", "", "250Mi/500Mi, 250Mi/500Mi, 2 stopped"},
		{"DaemonSet", inPlace, "250Mi/500Mi, 250Mi/500Mi, 0 stopped"},
		{"ReplicaSet", "", "250Mi/500Mi, 250Mi/500Mi, 2 stopped"},
		{"Job", "", "64Mi/128Mi, 64Mi/128Mi, 0 stopped"},
		{"Job", inPlace, "250Mi/500Mi, 250Mi/500Mi, 0 stopped"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := autoscalerWith(t, tc.update, "")
			workload := workloads[tc.kind]()
			a.Spec.TargetRef.APIVersion = object.KindOf(workload).GroupVersion().String()
			a.Spec.TargetRef.Kind = tc.kind
			c := newCluster(t, nodeWith(t, "n1", "8Gi"), nodeWith(t, "n2", "8Gi"), workload, a)
			c.runFor(5 * time.Minute)
			c.want(tc.kind+" with "+tc.update, tc.want)
		})
	}
}

func TestP6EvictionWaitsForTheImageOnTheNextNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nodeWith(t, "n1", "100Mi"), web(t, 1, smallSize))
		c.runFor(time.Minute)
		large := nodeWith(t, "n2", "8Gi")
		large.Status.Conditions = append(large.Status.Conditions, corev1.NodeCondition{Type: object.PullCondition})
		statetest.Put(t, c.store, large, autoscalerWith(t, "minReplicas: 1", ""))
		wantPulls := func(when string, want ...string) {
			t.Helper()
			large, _ = state.Get[*corev1.Node](c.store.View(), state.Key{Name: "n2"})
			if got := object.WantedImages(large); !slices.Equal(got, want) {
				t.Errorf("%s, n2 pulls %q, want %q", when, got, want)
			}
		}
		c.run(time.Hour+5*time.Minute, time.Minute)
		c.want("without the image", "64Mi/128Mi, 0 stopped, AwaitingImages")
		wantPulls("while the Pod waits", "web")

		statetest.Update(t, c.store, func(tx *state.Txn) { tx.Delete(c.autoscaler()) })
		c.run(time.Hour, time.Minute)
		wantPulls("without the autoscaler")

		statetest.Put(t, c.store, autoscalerWith(t, "minReplicas: 1", ""))
		c.runFor(time.Minute)
		statetest.Update(t, c.store, func(tx *state.Txn) {
			pulled := large.DeepCopy()
			pulled.Status.Images = []corev1.ContainerImage{{Names: []string{"web"}}}
			tx.SetStatus(pulled)
		})
		c.runFor(3 * time.Minute)
		c.want("with the image", "250Mi/500Mi, 1 stopped")
	})
}

func TestAutoscalerKeepsHalfOfThePodsAvailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := web(t, 4, smallSize)
		d.Spec.MinReadySeconds = 600
		c := newCluster(t, nodeWith(t, "n1", "8Gi"), d)
		c.run(11*time.Minute, time.Minute)
		statetest.Put(t, c.store, autoscalerWith(t, "", ""))
		c.runFor(3 * time.Minute)
		c.want("before the new Pods are available", "250Mi/500Mi, 250Mi/500Mi, 64Mi/128Mi, 64Mi/128Mi, 2 stopped")
	})
}

func TestP16RecommendationThatFitsNowhereStopsNoPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nodeWith(t, "n1", "1Gi"), web(t, 3, smallSize),
			autoscalerWith(t, "updateMode: Initial", "minAllowed: {memory: 2Gi}"))
		c.runFor(time.Minute)
		c.losePods()
		c.runFor(time.Minute)
		c.want("with new Pods", "341Mi/682Mi, 341Mi/682Mi, 341Mi/682Mi, 0 stopped")
	})
}

func TestQuotaIsSharedWithOtherWorkloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := parse[*corev1.Pod](t, "other", "spec: {containers: [{name: app, image: a, "+smallSize+"}]}")
		c := newCluster(t, nodeWith(t, "n1", "8Gi"), web(t, 2, smallSize), autoscalerWith(t, inPlace, ""), other,
			parse[*corev1.ResourceQuota](t, "max", "spec: {hard: {limits.memory: 728Mi}}"))
		c.runFor(3 * time.Minute)
		c.want("in the end", "150Mi/300Mi, 150Mi/300Mi, 64Mi/128Mi, 0 stopped, Limited")
	})
}

func TestNewPriorityKeepsSizeThatReplacedADefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const defaults = "spec: {limits: [{type: Container, default: {cpu: 1, memory: 64Mi}}]}"
		c := newCluster(t, nodeWith(t, "n1", "8Gi"), web(t, 1, "resources: {}"),
			autoscalerWith(t, inPlace, "controlledResources: [memory]"), parse[*corev1.LimitRange](t, "all", defaults))
		c.runFor(time.Minute)
		statetest.Put(t, c.store, parse[*schedulingv1.PriorityClass](t, "all", "{value: 5, globalDefault: true}"))
		c.settle()
		c.want("with a priority", "250Mi/250Mi, 0 stopped")
	})
}

func TestHistorySurvivesChangeOfLeaderAtFewWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nodeWith(t, "n1", "8Gi"), web(t, 2, smallSize), autoscalerWith(t, inPlace, ""))
		c.load.Millicores, c.load.Memory = 900, 450*mebibyte
		c.run(2*time.Hour, usage.ReportInterval)
		version, summary := c.store.View().Version, c.summary()
		c.run(time.Hour, usage.ReportInterval)
		if writes := c.store.View().Version - version; writes > 16 {
			t.Errorf("%d writes in an hour of constant load", writes)
		}
		before := c.autoscaler().Status.Recommendation.For("app").Target
		c.changeLeader()
		c.load.Millicores, c.load.Memory = 5, 10*mebibyte
		c.runFor(5 * time.Minute)
		after := c.autoscaler().Status.Recommendation.For("app").Target
		if change(before, after) > 0 || len(after) != 2 {
			t.Errorf("the target was %v and is %v", before, after)
		}
		c.want("with the new leader", summary)

		statetest.Update(t, c.store, func(tx *state.Txn) { tx.Delete(c.autoscaler()) })
		c.runFor(syncPeriod)
		if n := state.Len[*object.UsageCheckpoint](c.store.View()); n != 0 {
			t.Errorf("%d checkpoints are left without an autoscaler", n)
		}
		c.want("without the autoscaler", summary)
	})
}

func TestRebuildKeepsSizesAndStopsNoPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declared := func() []object.Object {
			return []object.Object{nodeWith(t, "n1", "8Gi"), web(t, 2, smallSize), autoscalerWith(t, "", "")}
		}
		old := newCluster(t, declared()...)
		old.load.Memory = 450 * mebibyte
		old.runFor(10 * time.Minute)
		sizes, _, _ := strings.Cut(old.summary(), ",")
		objects := declared()
		for _, pod := range old.pods() {
			pod = pod.DeepCopy()
			pod.OwnerReferences = nil
			objects = append(objects, pod)
		}
		c := newCluster(t, objects...)
		statetest.Update(t, c.store, func(tx *state.Txn) { Recover(tx, time.Now()) })
		c.changeLeader()
		c.load.Millicores = 2000 // far above the requests
		c.run(20*time.Hour, 5*time.Minute)
		c.want("after the rebuild", sizes+", "+sizes+", 0 stopped")
		c.losePods()
		c.runFor(time.Minute)
		c.want("with new Pods", sizes+", "+sizes+", 0 stopped")

		c.load.Memory = 1500 * mebibyte
		c.runFor(time.Minute)
		if got := c.summary(); strings.Contains(got, "down") {
			t.Errorf("after OOM kills: %s", got)
		}
	})
}

func TestLongLivedPodShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nodeWith(t, "n1", "8Gi"), web(t, 1, "resources: {requests: {cpu: 25m, memory: 400Mi}}"),
			autoscalerWith(t, inPlace, ""))
		c.run(11*time.Hour, 10*time.Minute)
		c.want("within the bounds", "400Mi/0, 0 stopped")
		c.run(2*time.Hour, 10*time.Minute)
		c.want("after twelve hours", "250Mi/0, 0 stopped")
	})
}

func TestNeedsCoverWorkloadsWithoutAutoscaler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nodeWith(t, "n1", "8Gi"), web(t, 2, smallSize))
		c.runFor(time.Minute)
		const want = "[{{Deployment default web } app {12 63963136} 60}]"
		if got := fmt.Sprint(c.scaler.reports.Needs("default")); got != want {
			t.Errorf("needs = %s, want %s", got, want)
		}
	})
}

func TestHistoryForgetsOldUsage(t *testing.T) {
	h, now := &history{}, time.Unix(0, 0)
	use := func(hours int, millicores, mebibytes int64) string {
		for range hours {
			h.advance(now)
			h.addCPU(millicores, time.Hour)
			h.addMemory(mebibytes * mebibyte)
			h.Seconds, now = h.Seconds+3600, now.Add(time.Hour)
		}
		r := h.recommend(vpaapi.ContainerResourcePolicy{}, 1)
		return fmt.Sprint(r.LowerBound.Cpu(), r.Target.Cpu(), r.UpperBound.Cpu(), r.Target.Memory())
	}
	for _, step := range []struct {
		hours                 int
		millicores, mebibytes int64
		want                  string
	}{
		{24, 500, 1000, "587m 588m 1176m 1182Mi"},
		{48, 100, 300, "127m 588m 784m 1182Mi"},
		{48, 100, 300, "127m 127m 153m 363Mi"},
	} {
		if got := use(step.hours, step.millicores, step.mebibytes); got != step.want {
			t.Errorf("after %d hours at %dm: %s, want %s", step.hours, step.millicores, got, step.want)
		}
	}
}
