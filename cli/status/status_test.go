package status

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
)

var testNow = clitest.Now

// busyFacts returns a cluster with many problems: a node that is not ready, a Deployment with one crashing and one
// unschedulable Pod, and an unschedulable bare Pod.
func busyFacts(now time.Time) *statusInput {
	web := clitest.Deployment("web", 4, 2)
	broken := clitest.Node("n2")
	broken.Status.Conditions[0] = corev1.NodeCondition{
		Type:    corev1.NodeReady,
		Status:  corev1.ConditionUnknown,
		Message: "the agent has not been heard of for 40s",
	}
	warning := &corev1.Event{
		ObjectMeta:     clitest.Meta("default", "e1"),
		Type:           corev1.EventTypeWarning,
		Reason:         "BackOff",
		Count:          3,
		Message:        "back-off 40s restarting failed container",
		LastTimestamp:  *clitest.At(now, 20*time.Second),
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: "web-abc-3"},
	}
	old := warning.DeepCopy()
	old.LastTimestamp = *clitest.At(now, 3*time.Hour)
	return &statusInput{
		cluster:   *clitest.ClusterAt(commit1, commit1[:12]),
		revisions: []*object.Revision{clitest.Converged(now)},
		nodes:     []*corev1.Node{clitest.Node("n1"), broken},
		workloads: []object.Object{
			web,
			clitest.Deployment("api", 1, 1),
			clitest.Owned(clitest.ReplicaSet("web-abc"), "Deployment", "apps/v1", "web", "uid-web"),
		},
		pods: []*corev1.Pod{
			clitest.Owned(clitest.ReadyPod("default", "web-abc-1"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
			clitest.Owned(clitest.Unschedulable("web-abc-2"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
			clitest.Owned(clitest.Crashing("web-abc-3"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
			clitest.Unschedulable("alone"),
		},
		events: []*corev1.Event{old, warning},
	}
}

func TestStatusOutput(t *testing.T) {
	calm := &statusInput{
		cluster:   *clitest.ClusterAt(commit1, commit1[:12]),
		revisions: []*object.Revision{clitest.Converged(testNow)},
		nodes:     []*corev1.Node{clitest.Node("n1")},
		pods:      []*corev1.Pod{clitest.ReadyPod("default", "web-1")},
	}
	refused := busyFacts(testNow)
	refused.cluster.Status.Head = commit2
	refused.revisions = append(refused.revisions, clitest.Rejected(testNow))
	waiting := &statusInput{
		cluster:   *clitest.ClusterAt(commit2, commit1[:12]),
		revisions: []*object.Revision{clitest.Converged(testNow), clitest.Held(testNow)},
		nodes:     calm.nodes,
		pods:      calm.pods,
	}
	unreadable := busyFacts(testNow)
	unreadable.cluster.Status.Error = "the branch main is gone"
	unreadable.cluster.Status.ErrorAt = clitest.At(testNow, time.Minute)
	rolling := busyFacts(testNow)
	rolling.revisions[0].Status.Phase = object.RevisionActive
	rolling.revisions[0].Status.EndedAt = nil
	rolling.revisions[0].Status.Message = "deployment default/web: 2 of 4 replicas are ready"
	noted := &statusInput{
		cluster:   calm.cluster,
		revisions: []*object.Revision{clitest.Converged(testNow)},
		nodes:     calm.nodes,
		pods:      calm.pods,
	}
	noted.revisions[0].SetNotes([]object.Problem{{
		Path:    "apps/web.yaml.txt",
		Message: "is left out, since its name does not end in .yaml",
	}})
	for name, f := range map[string]*statusInput{
		"status-calm":       calm,
		"status-busy":       busyFacts(testNow),
		"status-noted":      noted,
		"status-rejected":   refused,
		"status-held":       waiting,
		"status-unreadable": unreadable,
		"status-rolling":    rolling,
		"status-empty":      {cluster: object.Cluster{}},
	} {
		t.Run(name, func(t *testing.T) {
			var b strings.Builder
			if err := printStatus(&b, f.status(testNow), testNow); err != nil {
				t.Fatal(err)
			}
			golden(t, name, b.String())
		})
	}
}

func TestStatusIgnoresTerminatingPods(t *testing.T) {
	deleted := clitest.Crashing("alone")
	deleted.DeletionTimestamp = clitest.At(testNow, time.Second)
	f := &statusInput{
		cluster:   *clitest.ClusterAt(commit1, commit1[:12]),
		revisions: []*object.Revision{clitest.Converged(testNow)},
		pods:      []*corev1.Pod{deleted},
	}
	if got := f.status(testNow); !got.Converged || len(got.NotReady) != 0 {
		t.Errorf("converged = %t, not ready: %+v", got.Converged, got.NotReady)
	}
	deleted.DeletionTimestamp = nil
	if got := f.status(testNow); got.Converged {
		t.Error("converged with a Pod that crashes")
	}
}

func TestStatusOfANodeWhoseEngineIsDown(t *testing.T) {
	n := clitest.Node("n1")
	n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{
		Type:    "EngineResponsive",
		Status:  corev1.ConditionFalse,
		Message: "docker info: no response",
	})
	const why = "has a slow or stopped container engine: docker info: no response"
	got := (&statusInput{nodes: []*corev1.Node{n}}).status(testNow).Nodes
	if got.Ready != 1 || len(got.NotReady) != 1 || got.NotReady[0].Reason != why {
		t.Errorf("nodes: %+v", got)
	}
}

// The node is Ready, but a firewall blocks some of its Pods' connections.
func TestStatusOfFirewalledNode(t *testing.T) {
	n := clitest.Node("n1")
	const why = "firewall: ufw keeps Pods of this node from its nameserver: run `ufw allow from 10.244.0.0/16`"
	n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{
		Type:    corev1.NodeNetworkUnavailable,
		Status:  corev1.ConditionTrue,
		Message: why,
	})
	got := (&statusInput{nodes: []*corev1.Node{n}}).status(testNow).Nodes
	if got.Ready != 1 || len(got.NotReady) != 1 || got.NotReady[0].Reason != why {
		t.Errorf("nodes: %+v", got)
	}
}

func TestStatusNamesServicesThatLackAPort(t *testing.T) {
	svc := &corev1.Service{ObjectMeta: clitest.Meta("default", "web")}
	const why = "port 80/TCP is used by nginx on n1"
	svc.Status.Conditions = []metav1.Condition{{Type: corev1.LoadBalancerPortsError, Message: why}}
	fine := &corev1.Service{ObjectMeta: clitest.Meta("default", "api")}
	s := (&statusInput{services: []*corev1.Service{svc, fine}}).status(testNow)
	var b strings.Builder
	if err := printStatus(&b, s, testNow); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"1 Service not exposed as declared", "default/web: " + why} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("want %q in:\n%s", want, b.String())
		}
	}
}

func TestStatusCountsPodsBeingDeletedSeparately(t *testing.T) {
	deleted := clitest.ReadyPod("default", "web-1")
	deleted.DeletionTimestamp = clitest.At(testNow, time.Second)
	got := podsText(podSummary([]*corev1.Pod{deleted, clitest.ReadyPod("default", "web-2")}))
	if want := "1 of 1 ready · 1 Running, 1 Terminating"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// unready returns a running Pod of web's ReplicaSet that is not ready, and the event of its failed probe.
func unready(name string) (*corev1.Pod, *corev1.Event) {
	p := clitest.ReadyPod("default", name)
	p.Status.Conditions[0].Status = corev1.ConditionFalse
	e := &corev1.Event{
		ObjectMeta:     clitest.Meta("default", "probe."+name),
		Type:           corev1.EventTypeWarning,
		Reason:         "Unhealthy",
		Message:        "Readiness probe failed: HTTP 503",
		LastTimestamp:  *clitest.At(testNow, time.Second),
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: name},
	}
	return clitest.Owned(p, "ReplicaSet", "apps/v1", "web-abc", "uid-rs"), e
}

func TestStatusOfARolloutWhoseProbeFails(t *testing.T) {
	web := clitest.Deployment("web", 3, 3)
	web.Status.Replicas = 4
	web.Status.UpdatedReplicas = 1
	pod, event := unready("web-abc-1")
	active := clitest.Revision(commit1, 1, object.RevisionActive)
	active.Status.Message = "Deployment default/web: 1 of 3 Pods updated: " +
		"Pod web-abc-1: running, not ready: Readiness probe failed: HTTP 503 (and 1 more)"
	f := &statusInput{
		cluster:   *clitest.ClusterAt(commit1, commit1[:12]),
		revisions: []*object.Revision{active},
		workloads: []object.Object{
			web, clitest.Owned(clitest.ReplicaSet("web-abc"), "Deployment", "apps/v1",
				"web", "uid-web"),
		},
		pods:   []*corev1.Pod{pod},
		events: []*corev1.Event{event},
	}
	var b strings.Builder
	if err := printStatus(&b, f.status(testNow), testNow); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"● Not converged: 1111111 is rolling out, 1 workload not ready\n",
		"deployment/web   1 of 3 updated   Pod web-abc-1 is not ready: Readiness probe failed: HTTP 503\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("want %q in:\n%s", want, b.String())
		}
	}
}

func TestStatusExplainsNewPodsRatherThanOldOnes(t *testing.T) {
	web := clitest.Deployment("web", 1, 0)
	web.Status.Replicas = 2
	web.Annotations = map[string]string{object.RolloutAnnotation: "2"}
	oldSet := clitest.Owned(clitest.ReplicaSet("web-abc"), "Deployment", "apps/v1", "web", "uid-web")
	oldSet.Annotations = map[string]string{object.RolloutAnnotation: "1"}
	newSet := clitest.Owned(clitest.ReplicaSet("web-def"), "Deployment", "apps/v1", "web", "uid-web")
	newSet.Annotations = web.Annotations
	newSet.UID = "uid-new"
	starting := clitest.Owned(clitest.ReadyPod("default", "web-def-1"), "ReplicaSet", "apps/v1", "web-def", "uid-new")
	starting.Status = corev1.PodStatus{Phase: corev1.PodPending}
	f := &statusInput{
		workloads: []object.Object{web, oldSet, newSet},
		pods: []*corev1.Pod{
			clitest.Owned(clitest.Crashing("web-abc-1"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
			starting,
		},
	}
	if got := f.notReady(); len(got) != 1 || got[0].Pod != "web-def-1" || got[0].Reason != "Pod web-def-1 is starting" {
		t.Errorf("not ready: %+v", got)
	}
}

func TestStatusSaysWhichImageARolloutWaitsFor(t *testing.T) {
	const why = "image web:2 is not yet on node n1 (denied)"
	progressing := appsv1.DeploymentCondition{Type: appsv1.DeploymentProgressing, Status: corev1.ConditionTrue}
	progressing.Message = object.AwaitingImagesMessage(why)
	web := clitest.Deployment("web", 1, 1)
	web.Status.UpdatedReplicas = 0
	web.Status.Conditions = []appsv1.DeploymentCondition{progressing}
	got := (&statusInput{workloads: []object.Object{web}}).notReady()
	if len(got) != 1 || got[0].Reason != why {
		t.Errorf("not ready: %+v", got)
	}
}

func TestStatusOmitsOutdatedWarnings(t *testing.T) {
	unreadyPod, current := unready("unready")
	_, ofDeleted := unready("deleted")
	readyAgain, ofReady := unready("ready-again")
	readyAgain.Status.Conditions[0].Status = corev1.ConditionTrue
	replaced, ofReplaced := unready("replaced")
	replaced.UID = "new"
	ofReplaced.InvolvedObject.UID = "old"
	f := &statusInput{
		pods:   []*corev1.Pod{unreadyPod, readyAgain, replaced},
		events: []*corev1.Event{current, ofDeleted, ofReady, ofReplaced},
	}
	got := f.latestWarnings(testNow)
	if len(got) != 1 || got[0].Object != "pod/unready" {
		t.Errorf("warnings: %+v, want only that of pod/unready", got)
	}
}

// Without a report, as from an older server, the status still says what keeps a Pod from being replaced.
func TestStatusSaysThatAPodMayStillRun(t *testing.T) {
	const why = "it may still be running on node n1"
	pod := clitest.Crashing("db")
	pod.DeletionTimestamp = clitest.At(testNow, time.Minute)
	mayStillRun := corev1.PodCondition{Type: podproblem.MayStillRun, Status: corev1.ConditionTrue, Message: why}
	pod.Status.Conditions = append(pod.Status.Conditions, mayStillRun)
	got := (&statusInput{pods: []*corev1.Pod{pod}}).notReady()
	if len(got) != 1 || got[0].Reason != "Pod db: "+why {
		t.Errorf("not ready: %+v", got)
	}
}

func TestStatusCountsAnOverdueBackupAsFailing(t *testing.T) {
	b := &object.Backup{ObjectMeta: clitest.Meta("default", "data")}
	b.Status.Backup.Next = clitest.At(testNow, 7*time.Hour)
	in := &statusInput{}
	in.backups = []*object.Backup{b}
	in.claims = map[string]*corev1.PersistentVolumeClaim{"default/data": {}}
	const want = "the backup of claim default/data is more than 6 hours late"
	if got := in.backupSummary(testNow).Claims; len(got) != 1 || got[0].Problem != want {
		t.Errorf("backups: %+v", got)
	}
}
