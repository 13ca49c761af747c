package node

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func inBuildCluster(t *testing.T, test func(b *buildCluster)) {
	t.Helper()
	inCluster(t, func(c *cluster) { test(withBuilds(c)) })
}

func withBuiltImage(p *corev1.Pod) { p.Spec.Containers[0].Image = builtImage }

func (b *buildCluster) output(query string) string {
	w := httptest.NewRecorder()
	b.builds.ServeLog(w, httptest.NewRequest(http.MethodGet, nodeproto.PathBuildLogs+"uid"+query, nil))
	return w.Body.String()
}

func (b *buildCluster) wantFailure(message string, isInterrupted bool) {
	b.t.Helper()
	got := b.lastReport().Failure
	if got == nil || !strings.Contains(got.Message, message) || got.Interrupted != isInterrupted {
		b.t.Errorf("the failure is %+v, want %q with Interrupted %t", got, message, isInterrupted)
	}
}

func TestBuildReportsStepsThenImageThenResult(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base\nRUN echo compiling; sleep 10")
		want := []object.BuildStep{{Name: "FROM base", Done: true}, {Name: "RUN echo compiling; sleep 10"}}
		if diff := cmp.Diff(want, b.lastReport().Steps); diff != "" {
			t.Errorf("steps while it runs (-want +got):\n%s", diff)
		}
		if got := b.output(""); !strings.HasSuffix(got, "#2 compiling\n") {
			t.Errorf("output while it runs: %q", got)
		}
		if got := b.output("?follow=true"); !strings.HasSuffix(got, "#2 compiling\n#2 DONE 10.0s\n") {
			t.Errorf("followed output: %q", got)
		}
		b.advance(time.Minute)
		if digest := b.lastReport().Digest; digest == "" || b.copiesAtResult[builtImage] != digest {
			t.Errorf("the result %q arrived while the node listed %v", digest, b.copiesAtResult)
		}
		b.wantCalls("Build", builtImage)
		b.wantCalls("PruneBuildCache", "")
	})
}

func TestP11FailedBuildShowsItsLineButNoSecret(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base\nRUN echo earlier\n\n" +
			"RUN --mount=type=secret,id=token cat /run/secrets/token; echo bye; exit 3")
		want := &object.BuildFailure{
			Message: "process did not complete successfully: exit code: 3",
			Line:    4,
			Output:  "(hidden)\nbye\n",
		}
		if diff := cmp.Diff(want, b.lastReport().Failure); diff != "" {
			t.Errorf("failure (-want +got):\n%s", diff)
		}
		b.restart()
		all := b.output("") + fmt.Sprint(b.reports)
		if strings.Contains(all, "c4n4ry") || !strings.Contains(all, "#2 earlier") {
			t.Errorf("the output and the reports are:\n%s", all)
		}
	})
}

func TestBuildSurvivesRestartAndLossOfLeader(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("RUN sleep 10")
		b.set(func() { b.isDown = true })
		b.restart()
		b.advance(time.Minute)
		b.set(func() { b.isDown = false })
		b.advance(6 * time.Second)
		b.set(func() { b.isDown = true })
		b.advance(time.Minute)
		b.set(func() { b.isDown = false })
		b.advance(6 * time.Second)
		if last := b.lastReport(); last.Digest == "" {
			t.Errorf("the last report is %+v", last)
		}
		b.wantCalls("Build", builtImage, builtImage)
	})
}

func TestBuildEndsWhenUnlistedOrOverdue(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("RUN sleep 10")
		b.assign("RUN sleep 7200")
		b.advance(time.Hour - time.Minute)
		if last := b.lastReport(); last.Failure != nil || len(b.copies()) > 0 {
			t.Errorf("the cancelled build has left %+v and %v", last, b.copies())
		}
		b.advance(time.Minute)
		b.wantFailure("longer than an hour", false)
		b.assign("ONBUILD COPY . .")
		b.wantFailure("# ONBUILD", false)
	})
}

func TestBuildGivesWayBeforeAnyPod(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.startPodUsing("web", 300)
		b.engine.SetAvailability(roomWith(plenty))
		b.assign("RUN sleep 600")
		b.engine.SetAvailability(roomWith(func(r *runtime.Availability) { plenty(r); r.Memory.Free = 120 * mebi }))
		b.settle()
		b.wantFailure("cancelled to protect the Pods", true)
		b.assign("RUN true")
		b.advance(time.Minute)
		b.wantFailure("no room for a build", true)
		b.wantCalls("Build", builtImage)
		b.wantCalls("StopContainer")
	})
}

// The runner's own thresholds are removed, as if the shortage had begun between two of its measurements.
func TestEvictionCancelsBuildFirst(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.startPodUsing("web", 300)
		b.buildEviction = eviction.Settings{}
		b.restart()
		b.assign("RUN sleep 600")
		b.engine.SetAvailability(roomWith(littleMemory))
		for range 20 {
			if b.advance(time.Second); b.lastReport().Failure != nil {
				break
			}
		}
		b.wantFailure("cancelled to protect the Pods", true)
		b.engine.SetAvailability(roomWith(plenty))
		b.advance(time.Minute)
		b.wantCalls("StopContainer")
	})
}

func TestPodWaitsForBuiltImageWithoutBackOff(t *testing.T) {
	mounted := func(p *corev1.Pod) {
		source := corev1.VolumeSource{Image: &corev1.ImageVolumeSource{Reference: builtImage}}
		p.Spec.Volumes = []corev1.Volume{{Name: "site", VolumeSource: source}}
	}
	for _, use := range []func(*corev1.Pod){withBuiltImage, mounted} {
		inBuildCluster(t, func(b *buildCluster) {
			b.set(func() { b.sources.Building = true })
			b.server.change(func() { b.server.pull = []string{builtImage} })
			b.server.bind(aPod("web", use))
			b.advance(10 * time.Minute)
			b.wantStatus("uid-web", "Pending app#0:ContainerCreating")
			if conditions := fmt.Sprint(b.node().Status.Conditions); strings.Contains(conditions, builtImage) {
				t.Errorf("the node reports a failed pull: %s", conditions)
			}
			digest := b.buildOnPeer()
			b.advance(3 * time.Second)
			b.wantStatus("uid-web", "Running app#0:Ready")
			b.wantCalls("ImportImage", builtImage)
			if got := b.copies(); len(got) != 1 || got[builtImage] != digest {
				t.Errorf("the node lists %v, want %s", got, digest)
			}
		})
	}
}

func TestRefusedCopyBecomesFailedPull(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.buildOnPeer()
		b.set(func() { b.isDenied = true })
		b.server.bind(aPod("web", withBuiltImage))
		b.advance(time.Minute)
		b.wantStatus("uid-web", "Pending app#0:ContainerCreating")
		b.advance(70 * time.Second)
		waiting := b.server.status("uid-web").ContainerStatuses[0].State.Waiting
		if waiting.Reason != reasonImagePullBackOff || !strings.Contains(waiting.Message, "does not need the image") {
			t.Errorf("the container waits with %+v", waiting)
		}
	})
}

func TestRegistrationListsBuiltImages(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base")
		b.stop()
		b.server.loseStore()
		b.server.failRequests(func(path string) error {
			if path == nodeproto.PathReport {
				return http.ErrServerClosed
			}
			return nil
		})
		b.start()
		if b.copies()[builtImage] == "" || !object.HasFeature(b.node(), object.FeatureBuilds) {
			t.Errorf("the node has registered with %+v", b.node().Status)
		}
	})
}

// The servers would build the images again.
func TestRestartedAgentNeverReportsThatItLacksItsBuiltImages(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base")
		b.stop()
		b.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "BuiltImages" {
				backoff.Sleep(ctx, 14*time.Second) // longer than the period of the node's status
			}
			return nil
		})
		b.start()
		for second := range 20 {
			if b.copies()[builtImage] == "" {
				t.Fatalf("after %d s, the node lists %v", second, b.node().Status.Images)
			}
			b.advance(time.Second)
		}
	})
}

// A rollout would stop a Pod for an image that is gone.
func TestP6DeletedImageIsReportedBeforeTheNextList(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base")
		b.advance(time.Minute)
		b.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "BuiltImages" {
				backoff.Sleep(ctx, time.Minute)
			}
			return nil
		})
		if b.copies()[builtImage] == "" {
			t.Fatalf("the node lists %v", b.node().Status.Images)
		}
		b.engine.RemoveImage(builtImage)
		b.advance(2 * time.Second)
		if got := b.copies(); len(got) > 0 {
			t.Errorf("the node still lists %v", got)
		}
	})
}

func TestDiscardedImageGoesAfterItsPod(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base")
		b.server.bind(aPod("web", withBuiltImage))
		b.settle()
		b.setWork(nodeproto.BuildWork{Discard: []string{builtImage}})
		b.advance(2 * time.Minute)
		b.wantCalls("RemoveBuiltImage")
		b.server.delete("uid-web", 0)
		b.advance(2 * time.Minute)
		if got := b.copies(); len(got) > 0 {
			t.Errorf("the node still lists %v", got)
		}
	})
}

func TestP5FullDiskKeepsBuiltImagesUnlessServerReleasesThem(t *testing.T) {
	inBuildCluster(t, func(b *buildCluster) {
		b.assign("FROM base")
		b.setWork(nodeproto.BuildWork{Keep: []string{builtImage}})
		b.engine.SetAvailability(roomWith(fullDisk))
		b.advance(10 * time.Minute)
		b.server.failRequests(func(string) error { return http.ErrServerClosed })
		b.restart()
		b.advance(10 * time.Minute)
		b.wantCalls("RemoveUnusedImage")
		b.server.failRequests(nil)
		b.setWork(nodeproto.BuildWork{})
		b.advance(time.Minute)
		b.wantCalls("RemoveUnusedImage", builtImage)
	})
}
