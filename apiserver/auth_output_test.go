package apiserver_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/containeroutput"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const containerOutput = "hunter2"

// logReaders returns the shop with users who may read Pods and Events, and differ in the logs that they may read.
func logReaders() []object.Object {
	return shopWith(
		bind("reader", "view", "shop"),
		oneRule("no-logs", "get list watch", "pods events"),
		oneRule("own-log", "get", "pods/log", "crash"),
		oneRule("other-log", "get", "pods/log", "other"),
		bind("blind", "no-logs", "shop"),
		bind("own", "no-logs", "shop"), bind("own", "own-log", "shop"),
		bind("other", "no-logs", "shop"), bind("other", "other-log", "shop"))
}

// crashedPod returns a Pod and its Event, both with the output of a container.
func crashedPod() []object.Object {
	p := pod("shop", "crash", "n1")
	end := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Message: containerOutput}}
	statuses := []corev1.ContainerStatus{{Name: "main", State: end, LastTerminationState: end}}
	p.Status.InitContainerStatuses, p.Status.ContainerStatuses = statuses, statuses
	p.Status.EphemeralContainerStatuses = statuses
	return []object.Object{p, &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: "shop", Name: "crash.1"},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: "shop", Name: "crash"},
		Reason:         "Unhealthy",
		Message:        "Liveness probe failed: " + containerOutput,
	}}
}

var (
	seesOutput  = map[string]bool{"reader": true, "own": true, "other": false, "blind": false}
	outputLists = []string{
		"/api/v1/namespaces/shop/pods",
		"/api/v1/namespaces/shop/events",
		"/apis/events.k8s.io/v1/namespaces/shop/events",
	}
)

func TestContainerOutputRequiresLogPermission(t *testing.T) {
	g := newTestAPI(t, append(logReaders(), crashedPod()...)...)
	const table = "application/json;as=Table;v=v1;g=meta.k8s.io"
	paths := append([]string{outputLists[0] + "/crash", outputLists[1] + "/crash.1"}, outputLists...)
	for user, sees := range seesOutput {
		for _, path := range paths {
			for _, form := range []string{"application/json", table} {
				_, body := g.call(user, "GET "+path+"?includeObject=Object", "", "Accept", form)
				if !strings.Contains(body, `"name":"crash`) || strings.Contains(body, containerOutput) != sees {
					t.Errorf("%s, %s as %s: want the output: %t\n%s", user, path, form, sees, body)
				}
			}
		}
	}
}

func TestWatchersDoNotShareTheOutputOfContainers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestAPI(t, logReaders()...)
		var watchers sync.WaitGroup
		for user, sees := range seesOutput {
			for _, path := range outputLists {
				watchers.Go(func() {
					_, body := g.call(user, "GET "+path+"?watch=true&timeoutSeconds=1", "")
					if !strings.Contains(body, `"name":"crash`) || strings.Contains(body, containerOutput) != sees {
						t.Errorf("%s, %s: want the output: %t\n%s", user, path, sees, body)
					}
				})
			}
		}
		synctest.Wait()
		statetest.Put(t, g.Store, crashedPod()...)
		watchers.Wait()
	})
}

func TestJobLogTailRequiresNamespaceLogPermission(t *testing.T) {
	g := newTestAPI(t, append(logReaders(), &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: "shop", Name: "crash.2"},
		InvolvedObject: corev1.ObjectReference{Kind: "Job", Namespace: "shop", Name: "crash"},
		Reason:         containeroutput.ReasonLastLines,
		Message:        containerOutput,
	})...)
	for user := range seesOutput {
		for _, path := range outputLists[1:] {
			if _, body := g.call(user, "GET "+path, ""); strings.Contains(body, "crash.2") != (user == "reader") {
				t.Errorf("%s, %s: %s", user, path, body)
			}
		}
	}
}

func TestRevisionsOfOlderServersAreServedWithoutOutput(t *testing.T) {
	rev := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: "old"}}
	rev.Status.Message = "Pod shop/tool failed: " + containerOutput
	objects := shopWith(rev, bind("root", "cluster-admin", ""))
	objects[0].(*object.Cluster).Status.Level = containeroutput.OutputLevel - 1
	_, body := newTestAPI(t, objects...).call("root", "GET "+ownGroup+"/revisions/old", "")
	if !strings.Contains(body, `"Pod shop/tool failed"`) {
		t.Errorf("the Revision: %s", body)
	}
}
