package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

func podHasExited(code int32, ready corev1.ConditionStatus, options dockeropts.ContainerOptions) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		pod.Annotations = map[string]string{}
		options.Annotate(pod.Annotations, "app")
		exited := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code}}
		setPodStatus(pod, corev1.PodRunning, ready, corev1.ContainerStatus{State: exited})
	}
}

func TestP15ServerThatIsNotRestartedIsDown(t *testing.T) {
	for _, code := range []int32{0, 3} {
		inShopTest(t, func(t *testing.T, s *shop) {
			options := dockeropts.ContainerOptions{Restart: dockeropts.RestartNo}
			s.setPods(podHasExited(code, corev1.ConditionFalse, options), "web-0", "web-1")
			s.expectState(Down)
			web, _ := s.monitor.Current().Explain(Ref{Kind: "ReplicaSet", Namespace: "shop", Name: "web"}, nil)
			want := fmt.Sprintf("has stopped: container app exited with code %d and is not restarted", code)
			if !strings.Contains(web.Cause, want) || web.Command != "mainstay restart replicaset/web -n shop" {
				t.Errorf("cause %q, command %q", web.Cause, web.Command)
			}
		})
	}
}

func TestCompletedOneShotIsHealthy(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		completed := podHasExited(0, corev1.ConditionTrue, dockeropts.ContainerOptions{Restart: "no", OneShot: true})
		s.setPods(completed, "web-0", "web-1")
		s.expect(Healthy)
		pod := s.newPod("web", "web-0", completed)
		if got := JudgePod(s.store.View(), pod, time.Now()).Steps[0].Text; got != "Pod web-0 has completed" {
			t.Error(got)
		}
	})
}
