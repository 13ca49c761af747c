package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/object"
)

// files answers a poll for the files of volumes.
func (s *server) files(ctx context.Context, req link.FilesRequest) link.FilesResponse {
	timeout := time.After(req.Wait.Duration)
	for {
		s.mu.Lock()
		resp := s.mounted()
		changed := s.changed
		s.mu.Unlock()
		if req.Store == "" || req.After != resp.Version || !slices.Equal(req.Pods, resp.Pods) {
			return resp
		}
		select {
		case <-changed:
			continue
		case <-timeout:
		case <-ctx.Done():
		}
		return link.FilesResponse{Store: req.Store, Version: req.After, Pods: req.Pods}
	}
}

// mounted returns the answer for a node with an empty cache. The caller holds mu.
func (s *server) mounted() link.FilesResponse {
	resp := link.FilesResponse{Store: "s", Version: s.configured, Pods: []types.UID{}}
	resp.ConfigMaps = s.config.ConfigMaps
	resp.Secrets = s.config.Secrets
	for uid, pod := range s.pods {
		for ref := range object.MountedReferences(&pod.Spec) {
			resp.Pods = append(resp.Pods, uid)
			if len(s.config.ConfigMaps)+len(s.config.Secrets) == 0 {
				resp.Missing = append(resp.Missing, ref.In(pod.Namespace))
			}
		}
	}
	slices.Sort(resp.Pods)
	return resp
}

// configure replaces the ConfigMaps and Secrets.
func (s *server) configure(config link.ConfigResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.config = config
	s.configured++
	s.wake()
}

// configMapWith returns a ConfigMap c that has value under key.
func configMapWith(value string) link.ConfigResponse {
	return link.ConfigResponse{ConfigMaps: []corev1.ConfigMap{{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "c", ResourceVersion: value},
		Data:       map[string]string{"key": value},
	}}}
}

// mounts adds a volume v and mounts it.
func mounts(source corev1.VolumeSource) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: source}}
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
	}
}

var (
	mountsConfigMap = mounts(corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{
		LocalObjectReference: corev1.LocalObjectReference{Name: "c"},
	}})
	mountsLabels = mounts(corev1.VolumeSource{DownwardAPI: &corev1.DownwardAPIVolumeSource{
		Items: []corev1.DownwardAPIVolumeFile{{
			Path:     "labels",
			FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.labels"},
		}},
	}})
)

func (c *cluster) wantsFiles(uid types.UID, want map[string]string) {
	c.t.Helper()
	if got := c.engine.Files(uid, "v"); !maps.Equal(got, want) {
		c.t.Errorf("files of %s = %v, want %v", uid, got, want)
	}
}

func TestFilesFollowTheirConfigMapWithinASecond(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.configure(configMapWith("1"))
		c.server.bind(aPod("web", mountsConfigMap))
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
		c.wantsFiles("uid-web", map[string]string{"key": "1"})
		c.server.configure(configMapWith("2"))
		c.after(time.Second)
		c.wantsFiles("uid-web", map[string]string{"key": "2"})
		c.restart()
		c.server.configure(configMapWith("3"))
		c.after(time.Second)
		c.wantsFiles("uid-web", map[string]string{"key": "3"})
		if n := c.starts("app"); n != 1 {
			t.Errorf("the container was started %d times, want once", n)
		}
	})
}

func TestAPodWaitsForItsConfigMapAndSaysSo(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", mountsConfigMap))
		c.after(time.Minute)
		c.wants("uid-web", "Pending app#0:ContainerCreating")
		const why = `MountVolume.SetUp failed for volume "v" : configmap "c" not found`
		if got := c.server.status("uid-web").ContainerStatuses[0].State.Waiting.Message; got != why {
			t.Errorf("message = %q, want %q", got, why)
		}
		if !slices.Contains(c.server.eventReasons("web"), "FailedMount") {
			t.Errorf("events = %v, want one of reason FailedMount", c.server.eventReasons("web"))
		}
		c.server.configure(configMapWith("1"))
		c.after(time.Second)
		c.wants("uid-web", "Running app#0:Ready")
	})
}

// P5: without a server, a container restarts with the files that it had, even after the agent has restarted.
func TestRestartWithoutServerKeepsFiles(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.configure(configMapWith("1"))
		c.server.bind(aPod("web", mountsConfigMap))
		c.settle()
		c.server.answerWith(away)
		c.restart()
		c.engine.Kill(c.id("uid-web", "app"), 1)
		c.after(5 * time.Second)
		if n := c.starts("app"); n != 2 {
			t.Errorf("the container was started %d times, want twice", n)
		}
		c.wantsFiles("uid-web", map[string]string{"key": "1"})
	})
}

func TestAContainerRestartsAfterItsConfigMapIsGone(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.configure(configMapWith("1"))
		c.server.bind(aPod("web", mountsConfigMap))
		c.settle()
		c.server.configure(link.ConfigResponse{})
		c.settle()
		c.engine.Kill(c.id("uid-web", "app"), 1)
		c.after(5 * time.Second)
		c.wants("uid-web", "Running app#1:Ready")
		c.wantsFiles("uid-web", map[string]string{"key": "1"})
	})
}

func TestOptionalFilesComeAndGo(t *testing.T) {
	inCluster(t, func(c *cluster) {
		optional := mounts(corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{
			LocalObjectReference: corev1.LocalObjectReference{Name: "c"},
			Optional:             ptr.To(true),
		}})
		c.server.bind(aPod("web", optional))
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
		c.wantsFiles("uid-web", map[string]string{})
		c.server.configure(configMapWith("1"))
		c.after(time.Second)
		c.wantsFiles("uid-web", map[string]string{"key": "1"})
		c.server.configure(link.ConfigResponse{})
		c.after(time.Second)
		c.wantsFiles("uid-web", map[string]string{})
	})
}

func TestFilesFollowThePodsLabels(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web", mountsLabels)
		pod.Labels = map[string]string{"a": "1"}
		c.server.bind(pod)
		c.settle()
		c.wantsFiles("uid-web", map[string]string{"labels": `a="1"`})
		changed := pod.DeepCopy()
		changed.Labels["a"] = "2"
		c.server.bind(changed)
		c.after(time.Second)
		c.wantsFiles("uid-web", map[string]string{"labels": `a="2"`})
	})
}

// P11: a Secret's values reach the volume and nothing else.
func TestMountedSecretsReachOnlyTheVolume(t *testing.T) {
	inCluster(t, func(c *cluster) {
		secret := secretWith("canary")
		secret.Secrets[0].Namespace = "default"
		c.server.configure(secret)
		mount := mounts(corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "s"}})
		c.server.bind(aPod("web", mount))
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "StartContainer" {
				return fmt.Errorf("the engine refuses")
			}
			return nil
		})
		c.settle()
		c.wantsFiles("uid-web", map[string]string{"key": "canary"})
		if text := fmt.Sprintf("%+v %+v", c.server.reports, c.server.events); strings.Contains(text, "canary") {
			t.Error("a report or an Event contains the secret")
		}
		c.server.delete("uid-web", 1)
		c.after(3 * time.Second)
		c.wantsFiles("uid-web", nil)
	})
}

func TestAPodDoesNotWaitForAVolumeThatNoContainerMounts(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web", mountsConfigMap)
		pod.Spec.Containers[0].VolumeMounts = nil
		c.server.bind(pod)
		c.settle()
		c.wants("uid-web", "Running app#0:Ready")
	})
}
