package simulation

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

func (l *dataLife) podCIDROf(name string) string {
	node, _ := state.Get[*corev1.Node](l.view(), state.Key{Name: name})
	return node.Spec.PodCIDR
}

// startsOn counts the containers that some nodes have started.
func (l *dataLife) startsOn(nodes ...string) (n int) {
	for _, node := range nodes {
		for _, call := range l.cluster.nodes[node].engine.Calls() {
			if call.Method == "StartContainer" {
				n++
			}
		}
	}
	return n
}

func TestP4NewFirstNodeYieldsItsPodRange(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		if empty := l.emptyNodeFirst()[0]; l.podCIDROf(empty) == "10.244.0.0/24" {
			for _, node := range dataNodes {
				l.current[node] = drainedSpec
			}
			l.current[empty] = ""
			l.pushChange("move the applications to the lowest range")
			l.expectAllWrites()
		}
		nodes := l.emptyNodeFirst()
		starts := l.startsOn(nodes[1:]...)
		l.loseServer(".")
		l.replaceMachine(nodes[0])
		l.rebuildWith(nodes, time.Minute)
		l.expectAllWrites()
		if got := l.startsOn(nodes[1:]...); got != starts {
			l.t.Errorf("the former nodes have started %d containers", got-starts)
		}
		var ranges []string
		for _, node := range nodes {
			cidr := l.podCIDROf(node)
			if cidr == "" || slices.Contains(ranges, cidr) {
				l.t.Errorf("node %s has the range %q, and others have %q", node, cidr, ranges)
			}
			ranges = append(ranges, cidr)
		}
	})
}

func TestFinishedJobDoesNotRunOnNewFirstNode(t *testing.T) {
	const job = "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {template: {spec: " +
		"{restartPolicy: Never, nodeName: %s, containers: [{name: main, image: 'app:1'}]}}}}"
	inDataLife(t, 0, func(l *dataLife) {
		isFinished := func() bool {
			job, ok := state.Get[*batchv1.Job](l.view(), state.Key{Namespace: "default", Name: "migrate"})
			return ok && object.JobFinished(job)
		}
		nodes := l.emptyNodeFirst()
		l.cluster.nodes[nodes[0]].engine.Behave(func(runtime.ContainerConfig) runtimetest.Behaviour {
			return runtimetest.Behaviour{Exits: true, RunFor: time.Second}
		})
		l.current["extra"] = fmt.Sprintf(job, nodes[0])
		l.pushChange("migrate")
		time.Sleep(time.Minute)
		l.loseServer(".")
		l.replaceMachine(nodes[0])
		l.rebuildWith(nodes, time.Minute)
		if !l.await(time.Minute, isFinished) || l.startsOn(nodes[0]) > 0 {
			l.t.Errorf("finished: %t; the new node has started %d containers", isFinished(), l.startsOn(nodes[0]))
		}
	})
}

func TestMessagesAfterLostNodes(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		for range 2 {
			node := l.nodeOf("db")
			l.loseNode(node)
			time.Sleep(time.Second)
			if status := fmt.Sprint(l.headIn(l.view()).Status); !strings.Contains(status, "will be restored") {
				l.t.Errorf("the commit's status is %s", status)
			}
			l.expectBackups()
			l.returnNode(node)
		}
		for _, f := range l.cluster.server.Load().Health.Current().Report(nil).Findings {
			if strings.Contains(f.Cause, "keeps failing") {
				l.t.Errorf("health says: %s", f.Cause)
			}
		}
	})
}

func TestP13RebuildFromBackupsIsNoInstall(t *testing.T) {
	inDataLife(t, 0, func(l *dataLife) {
		var log servertest.StartLog
		l.behave = log.Behave
		awaitHead := func() {
			isConverged := func() bool {
				head := l.headIn(l.view())
				return head != nil && head.Status.Phase == object.RevisionConverged
			}
			if !l.await(recoveryLimit, isConverged) {
				l.t.Fatal("the commit does not converge")
			}
		}
		l.moreFiles = servertest.NewReleaseStep(t, "1.0.0", nil).Repository(t, "")
		for name, text := range l.moreFiles {
			l.moreFiles[name] = strings.ReplaceAll(text, "hello:1.0", "app:1")
		}
		l.pushChange("install the release")
		awaitHead()
		claim := state.Key{Namespace: "default", Name: "store"}
		must(l.t, os.WriteFile(l.fileInUse("store"), []byte("data"), 0o600))
		if !l.await(time.Hour, func() bool { return len(volumes.ListedBackups(l.view(), claim)) > 0 }) {
			l.t.Fatal("the release has no backup")
		}
		log.Take()

		l.stopAll()
		for _, name := range dataNodes {
			l.replaceMachine(name)
		}
		l.loseServer(".")
		l.rebuildWith(dataNodes, time.Second)
		awaitHead()
		// No node looks for a backup until a Pod needs the claim, so a hook without one runs before that is known.
		want := append([]string{"prepare 1.0.0"}, servertest.RestoreJobs...)
		if got := slices.DeleteFunc(log.Take(), servertest.IsServer); !slices.Equal(got, want) {
			l.t.Errorf("these Jobs have run: %q, want %q", got, want)
		}
	})
}
