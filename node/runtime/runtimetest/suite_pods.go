package runtimetest

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func testPodIsListed(s *suite) {
	p := s.pod("listed", "sleep", "600")
	p.Status.Phase = corev1.PodRunning
	p.ResourceVersion = "42"
	before := time.Now().Add(-time.Second)
	c := s.run(p)

	got, _ := s.listedPod(s.Runtime, p.UID)
	want := p.DeepCopy()
	want.Status = corev1.PodStatus{} // neither is kept
	want.ResourceVersion = ""
	if diff := cmp.Diff(want, got.Pod); diff != "" {
		s.Errorf("the listed Pod differs from the original (-want +got):\n%s", diff)
	}
	hash := runtime.ContainerHash(&p.Spec.Containers[0])
	if c.Name != "main" || c.Attempt != 0 || c.SpecHash != hash || c.Image != s.Image || c.ImageID == "" {
		s.Errorf("container %+v", c)
	}
	if c.State != runtime.Running || c.Created.Before(before) || c.Started.Before(c.Created) {
		s.Errorf("state %s, created %s, started %s", c.State, c.Created, c.Started)
	}
}

func testSandboxAddresses(s *suite) {
	first := s.sandbox(s.pod("addresses-1"))
	second := s.sandbox(s.pod("addresses-2"))
	if !s.PodCIDR.Contains(first.IP) || !s.PodCIDR.Contains(second.IP) || first.IP == second.IP {
		s.Errorf("addresses %s and %s, want two of %s", first.IP, second.IP, s.PodCIDR)
	}
}

func testSandboxIsIdempotent(s *suite) {
	p := s.pod("sandbox-once")
	sandboxes := make([]runtime.Sandbox, 4)
	var all sync.WaitGroup
	for i := range sandboxes {
		all.Go(func() {
			var err error
			if sandboxes[i], err = s.Runtime.EnsureSandbox(s.ctx, p); err != nil {
				s.Error(err)
			}
		})
	}
	all.Wait()
	listed, _ := s.listedPod(s.Runtime, p.UID)
	want := sandboxes[0]
	for _, got := range append(sandboxes, listed.Sandbox) {
		same := got.ID == want.ID && got.IP == want.IP && got.Created.Equal(want.Created)
		if !same || !got.Running || got.UID != p.UID {
			s.Errorf("sandbox %+v, want %+v", got, want)
		}
	}
}

func testReopen(s *suite) {
	p := s.pod("reopened", "sleep", "600")
	s.run(p)
	want, _ := s.listedPod(s.Runtime, p.UID)
	fresh := s.Reopen()
	got, _ := s.listedPod(fresh, p.UID)
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b runtime.Sandbox) bool { return a == b })); diff != "" {
		s.Errorf("a new runtime lists the Pod differently (-old +new):\n%s", diff)
	}
	s.must(fresh.Configure(s.ctx, runtime.Network{PodCIDR: s.PodCIDR}))
	sandbox, err := fresh.EnsureSandbox(s.ctx, p)
	if err != nil || sandbox != want.Sandbox {
		s.Errorf("the new runtime returned sandbox %+v (%v), want %+v", sandbox, err, want.Sandbox)
	}
}

func testRemovePod(s *suite) {
	p := s.pod("remove-pod", "sleep", "600")
	s.run(p)
	for range 2 {
		s.must(s.Runtime.RemovePod(s.ctx, p.UID))
	}
	if got, found := s.listedPod(s.Runtime, p.UID); found {
		s.Errorf("still listed: %+v", got)
	}
}

func testSandboxIsReplaced(s *suite) {
	p := s.pod("sandbox-replaced", "sleep", "600")
	old := s.run(p)
	first := s.sandbox(p)
	s.eventually(p.UID, func() { s.KillSandbox(first.ID) }, func(p runtime.Pod) bool { return !p.Sandbox.Running })
	second := s.sandbox(p)
	if second.ID == first.ID || !second.Running || !second.IP.IsValid() {
		s.Errorf("sandbox %+v after %+v", second, first)
	}
	if c := s.newest(p.UID); c.ID != old.ID || c.State != runtime.Exited {
		s.Errorf("the old sandbox's container is listed as %+v", c)
	}
	s.must(s.start(p, 1, nil))
	if c := s.newest(p.UID); c.State != runtime.Running || c.Attempt != 1 {
		s.Errorf("the next attempt is listed as %+v", c)
	}
}

func testEndSandbox(s *suite) {
	p := s.pod("sandbox-ended", "sh", "-c", "echo bye; exit 3")
	s.must(s.start(p, 0, nil))
	ended := s.eventually(p.UID, noop, newestIs(runtime.Exited))
	for range 2 {
		s.must(s.Runtime.EndSandbox(s.ctx, p.UID))
	}
	for _, rt := range []runtime.Engine{s.Runtime, s.Reopen()} {
		got, _ := s.listedPod(rt, p.UID)
		if got.Sandbox.Running || got.Sandbox.Held || !got.Sandbox.Created.Equal(ended.Sandbox.Created) {
			s.Errorf("sandbox %+v after %+v", got.Sandbox, ended.Sandbox)
		}
		if len(got.Containers) != 1 || got.Containers[0].ExitCode != 3 || got.Pod.Name != p.Name {
			s.Errorf("after the sandbox was stopped, the Pod is listed as %+v", got)
		}
	}
	if out := s.output(s.ctx, ended.Containers[0].ID, runtime.LogOptions{}); out != "bye\n" {
		s.Errorf("its output is %q", out)
	}
}

func testExecDeadline(s *suite) {
	c := s.run(s.pod("exec-deadline", "sleep", "600"))
	ctx, cancel := context.WithCancel(s.ctx)
	cancel()
	if _, _, err := s.Runtime.Exec(ctx, c.ID, []string{"sleep", "600"}); err == nil {
		s.Error("Exec with a cancelled context returned no error")
	}
}

func testInfo(s *suite) {
	got, err := s.Runtime.Info(s.ctx)
	s.must(err)
	for _, name := range []corev1.ResourceName{
		corev1.ResourceCPU,
		corev1.ResourceMemory,
		corev1.ResourceEphemeralStorage,
	} {
		if quantity := got.Capacity[name]; quantity.Sign() <= 0 {
			s.Errorf("capacity of %s is %s", name, quantity.String())
		}
	}
	if got.Engine == "" || got.Architecture == "" || got.KernelVersion == "" {
		s.Errorf("info %+v", got)
	}
	images, err := s.Runtime.Images(s.ctx)
	s.must(err)
	var names []string
	for _, image := range images {
		names = append(names, image.Names...)
	}
	if !slices.Contains(names, s.Image) {
		s.Errorf("image %s is not among %v", s.Image, names)
	}
}

func testEventsStop(s *suite) {
	ctx, cancel := context.WithCancel(s.ctx)
	for _, err := range s.Runtime.Events(ctx) {
		if err != nil {
			s.Errorf("Events returned an error for a cancelled context: %v", err)
		}
		cancel()
	}
	cancel()
}
