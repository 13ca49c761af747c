package eviction

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	mebi = 1 << 20
	gibi = 1 << 30

	imageDevice = 1
	nodeDevice  = 2
)

var t0 = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

// room returns a host with two disks of 100 GiB and just enough of everything, and applies the given changes.
func room(change func(*runtime.Availability)) runtime.Availability {
	disk := func(device, free uint64) runtime.Disk {
		return runtime.Disk{
			Device: device,
			Space:  runtime.Share{Free: free * gibi, Total: 100 * gibi},
			Inodes: runtime.Share{Free: 5000, Total: 100_000},
		}
	}
	r := runtime.Availability{
		Memory:  runtime.Share{Free: 100 * mebi, Total: 8 * gibi},
		ImageFS: disk(imageDevice, 15),
		NodeFS:  []runtime.Disk{disk(nodeDevice, 10)},
		PIDs:    runtime.Share{Free: 100, Total: 1000},
	}
	change(&r)
	return r
}

func memory(free uint64) runtime.Availability {
	return room(func(r *runtime.Availability) { r.Memory.Free = free })
}

func actionableNames(w Monitor) (names []string) {
	for _, s := range w.Actionable() {
		names = append(names, fmt.Sprintf("%s soft=%t", s.Signal, s.Soft))
	}
	return names
}

func TestHardThresholds(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*runtime.Availability)
		want   []Signal
	}{
		"just enough":      {func(*runtime.Availability) {}, nil},
		"nothing measured": {func(r *runtime.Availability) { *r = runtime.Availability{} }, nil},
		"memory":           {func(r *runtime.Availability) { r.Memory.Free-- }, []Signal{Memory}},
		"node disk":        {func(r *runtime.Availability) { r.NodeFS[0].Space.Free-- }, []Signal{NodeFS}},
		"node inodes":      {func(r *runtime.Availability) { r.NodeFS[0].Inodes.Free-- }, []Signal{NodeFSInodes}},
		"image disk":       {func(r *runtime.Availability) { r.ImageFS.Space.Free-- }, []Signal{ImageFS}},
		"image inodes":     {func(r *runtime.Availability) { r.ImageFS.Inodes.Free-- }, []Signal{ImageFSInodes}},
		"unlimited inodes": {func(r *runtime.Availability) { r.ImageFS.Inodes = runtime.Share{} }, nil},
		"process IDs":      {func(r *runtime.Availability) { r.PIDs.Free-- }, []Signal{PIDs}},
		"memory goes first": {
			func(r *runtime.Availability) { r.ImageFS.Space.Free--; r.Memory.Free-- },
			[]Signal{Memory, ImageFS},
		},
		"second node disk": {
			func(r *runtime.Availability) {
				r.NodeFS = append(r.NodeFS, runtime.Disk{Space: runtime.Share{Total: gibi}})
			},
			[]Signal{NodeFS},
		},
	} {
		var got []Signal
		for _, s := range (Monitor{Settings: kubeletSettings()}).Observe(room(tc.change), t0).Actionable() {
			got = append(got, s.Signal)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestSoftThresholdNeedsWholeGracePeriod(t *testing.T) {
	s := kubeletSettings()
	s.Soft = Thresholds{Memory: {Number: gibi}}
	s.SoftGrace = Periods{Memory: time.Minute}
	const soft, hard = "memory.available soft=true", "memory.available soft=false"
	w := Monitor{Settings: s}
	for _, step := range []struct {
		at   time.Duration
		free uint64
		want []string
	}{
		{0, gibi - 1, nil},
		{50 * time.Second, gibi, nil}, // the period starts again
		{60 * time.Second, gibi - 1, nil},
		{119 * time.Second, 0, []string{hard}},
		{120 * time.Second, gibi - 1, []string{soft}},
		{130 * time.Second, 0, []string{hard, soft}},
	} {
		w = w.Observe(memory(step.free), t0.Add(step.at))
		if got := actionableNames(w); !slices.Equal(got, step.want) {
			t.Errorf("after %s: %v, want %v", step.at, got, step.want)
		}
		if _, under := w.Pressure(corev1.NodeMemoryPressure, t0.Add(step.at)); !under {
			t.Errorf("after %s: no MemoryPressure", step.at)
		}
	}
}

func TestConditionLastsForTransitionPeriod(t *testing.T) {
	for _, period := range []time.Duration{0, time.Minute} {
		s := kubeletSettings()
		s.Transition = period
		w := Monitor{Settings: s}.Observe(memory(0), t0)
		if _, under := w.Pressure(corev1.NodeMemoryPressure, t0.Add(time.Second)); !under {
			t.Errorf("period %s: no pressure during the shortage", period)
		}
		w = w.Observe(memory(gibi), t0.Add(time.Second))
		for at, want := range map[time.Duration]bool{time.Minute - 1: period > 0, time.Minute: false} {
			if _, under := w.Pressure(corev1.NodeMemoryPressure, t0.Add(at)); under != want {
				t.Errorf("period %s, after %s: pressure is %t", period, at, under)
			}
		}
	}
}

func TestCleanupRunsFromHighToLowThreshold(t *testing.T) {
	free := func(images, node uint64) runtime.Availability {
		return room(func(r *runtime.Availability) {
			r.ImageFS.Space.Free, r.NodeFS[0].Space.Free = images*gibi, node*gibi
		})
	}
	late := kubeletSettings()
	late.ImagesHigh = 100
	for name, tc := range map[string]struct {
		settings      Settings
		room          runtime.Availability
		starts, keeps bool
	}{
		"at low":                 {kubeletSettings(), free(20, 50), false, false},
		"between":                {kubeletSettings(), free(16, 50), false, true},
		"at high":                {kubeletSettings(), free(15, 50), true, true},
		"only the other is full": {kubeletSettings(), free(50, 1), true, false},
		"not measured":           {kubeletSettings(), runtime.Availability{}, false, false},
		"turned off":             {late, free(15, 50), false, false},
		"before an eviction":     {late, free(14, 50), true, true},
		"no settings":            {Settings{}, free(0, 0), false, false},
	} {
		starts, keeps := tc.settings.NeedsCleanup(tc.room), tc.settings.NeedsMoreImageGC(tc.room)
		if starts != tc.starts || keeps != tc.keeps {
			t.Errorf("%s: starts %t, goes on %t; want %t, %t", name, starts, keeps, tc.starts, tc.keeps)
		}
	}
}

// candidateUsing returns a candidate that uses and requests the same number of MiB of memory and of its writable layer.
// It has one process and one inode for each MiB.
func candidateUsing(name string, priority int32, request, used int64) Candidate {
	asked := *resource.NewQuantity(request*mebi, resource.BinarySI)
	requests := corev1.ResourceList{corev1.ResourceMemory: asked, corev1.ResourceEphemeralStorage: asked}
	app := corev1.Container{Name: "app", Resources: corev1.ResourceRequirements{Requests: requests}}
	return Candidate{
		Pod: &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)},
			Spec: corev1.PodSpec{
				Priority:   &priority,
				Containers: []corev1.Container{app},
			},
		},
		Memory:    map[string]int64{"app": used * mebi},
		Processes: used,
		Disk: runtime.DiskUse{
			Containers: map[string]int64{"app": used * mebi},
			Layers:     runtime.Footprint{Bytes: used * mebi, Inodes: used},
		},
	}
}

// evictionOrder returns the Pods that are evicted one after the other, if the shortage never ends.
func evictionOrder(change func(*runtime.Availability), pods ...Candidate) (names []string) {
	short := Monitor{Settings: kubeletSettings()}.Observe(room(change), t0).Actionable()[0]
	pods = slices.Clone(pods)
	for {
		v, ok := kubeletSettings().ChoosePod(short, pods)
		if !ok {
			return names
		}
		names = append(names, v.Pod.Name)
		pods = slices.DeleteFunc(pods, func(c Candidate) bool { return c.Pod == v.Pod })
	}
}

func TestRanking(t *testing.T) {
	pods := []Candidate{
		candidateUsing("critical", criticalPriority, 0, 9000),
		candidateUsing("within-far", 0, 5000, 900),
		candidateUsing("within-near", 0, 200, 200),
		candidateUsing("within-low", -5, 1000, 110),
		candidateUsing("over-high", 10, 0, 5000),
		candidateUsing("over-little", 0, 400, 500),
		candidateUsing("over-much", 0, 0, 300),
		candidateUsing("idle", -9, 0, 0),
	}
	byRequests := []string{"over-much", "over-little", "over-high", "within-low", "within-near", "within-far"}
	byUsage := []string{"within-low", "within-far", "over-little", "over-much", "within-near", "over-high"}
	for name, tc := range map[string]struct {
		change func(*runtime.Availability)
		want   []string
	}{
		"memory":       {func(r *runtime.Availability) { r.Memory.Free-- }, byRequests},
		"disk":         {func(r *runtime.Availability) { r.ImageFS.Space.Free-- }, byRequests},
		"inodes":       {func(r *runtime.Availability) { r.ImageFS.Inodes.Free-- }, byUsage},
		"process IDs":  {func(r *runtime.Availability) { r.PIDs.Free-- }, byUsage},
		"another disk": {func(r *runtime.Availability) { r.NodeFS[0].Space.Free-- }, nil},
		"a shared disk": {
			func(r *runtime.Availability) { r.NodeFS[0].Device = imageDevice; r.NodeFS[0].Space.Free-- }, byRequests,
		},
	} {
		if diff := cmp.Diff(tc.want, evictionOrder(tc.change, pods...)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestEvictionMustHelp(t *testing.T) {
	for name, tc := range map[string]struct {
		free, used int64 // MiB on a disk where 10240 must stay free
		evicted    bool
	}{
		"it ends the shortage":       {free: 10_000, used: 240, evicted: true},
		"others have filled it":      {free: 10_000, used: 239},
		"it doubles what is left":    {free: 1000, used: 1000, evicted: true},
		"it would not even do that":  {free: 1000, used: 999},
		"full, and the Pod has data": {free: 0, used: 1, evicted: true},
		"full, and the Pod has none": {free: 0, used: 0},
	} {
		pod := candidateUsing("p", 0, 0, 0)
		pod.Disk.Files = map[uint64]runtime.Footprint{nodeDevice: {Bytes: tc.used*mebi + 4096}}
		got := evictionOrder(func(r *runtime.Availability) { r.NodeFS[0].Space.Free = uint64(tc.free * mebi) }, pod)
		if evicted := len(got) > 0; evicted != tc.evicted {
			t.Errorf("%s: evicted is %t", name, evicted)
		}
	}
}

func TestMessageMatchesKubelet(t *testing.T) {
	short := Monitor{Settings: kubeletSettings()}.Observe(memory(60*mebi), t0).Actionable()[0]
	const node = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 60Mi. "
	for request, want := range map[int64]string{
		300: node,
		64:  node + "Container app was using 300Mi, request is 64Mi, has larger consumption of memory. ",
	} {
		if v, _ := Defaults().ChoosePod(short, []Candidate{candidateUsing("p", 0, request, 300)}); v.Message != want {
			t.Errorf("message = %q, want %q", v.Message, want)
		}
	}
}

func TestEvictionGracePeriod(t *testing.T) {
	for name, tc := range map[string]struct {
		soft bool
		most int
		want time.Duration
	}{
		"hard":               {false, 60, 0},
		"soft, by default":   {true, 0, 0},
		"soft, limited":      {true, 10, 10 * time.Second},
		"soft, within limit": {true, 60, 30 * time.Second},
		"soft, unlimited":    {true, -1, 30 * time.Second},
	} {
		short := Shortage{Signal: Memory, Soft: tc.soft, Threshold: mebi}
		v, ok := Settings{MaxPodGrace: tc.most}.ChoosePod(short, []Candidate{candidateUsing("p", 0, 0, 1)})
		if !ok || v.Grace != tc.want {
			t.Errorf("%s: %s (evicted: %t), want %s", name, v.Grace, ok, tc.want)
		}
	}
}

func TestThresholdsAreParsed(t *testing.T) {
	for list, want := range map[string]string{
		"": "",
		"pid.available < 1k, memory.available<0.5Gi,nodefs.available<2.5%": "memory.available<512Mi," +
			"nodefs.available<2.5%,pid.available<1000",
		"memory.available=1Gi":                      "must have the form memory.available<500Mi",
		"memory<1Gi":                                `unknown signal "memory"`,
		"memory.available<500m":                     "must be a whole quantity",
		"memory.available<1e-999999999":             "an exponent from",
		"memory.available<-1":                       "must be a whole quantity",
		"memory.available<1GB":                      "must be a whole quantity",
		"nodefs.available<100%":                     "less than 100%",
		"nodefs.available<NaN%":                     "less than 100%",
		"memory.available<1Gi,memory.available<2Gi": "specified more than once",
	} {
		got, err := ParseThresholds(list)
		if err == nil && got.String() != want || err != nil && (want == "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v; want %q", list, got, err, want)
		}
	}
}

func TestSettingsValidation(t *testing.T) {
	if err := kubeletSettings().Validate(); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	for want, change := range map[string]func(*Settings){
		"needs a grace period":          func(s *Settings) { s.Soft = Thresholds{PIDs: {Number: 1}} },
		"has no threshold":              func(s *Settings) { s.SoftGrace = Periods{PIDs: 0} },
		"transition-period must not be": func(s *Settings) { s.Transition = -1 },
		"ttl-duration must not be":      func(s *Settings) { s.MinImageAge = -1 },
		"from 1 to 100":                 func(s *Settings) { s.ImagesHigh = 101 },
		"less than --image-gc-high":     func(s *Settings) { s.ImagesLow = s.ImagesHigh },
	} {
		s := kubeletSettings()
		change(&s)
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
}

// kubeletSettings returns the settings of a user who has passed the kubelet's thresholds as a flag.
func kubeletSettings() Settings {
	s := Defaults()
	for signal, amount := range s.Hard {
		s.Hard[signal] = Amount{Number: amount.Number, Percent: amount.Percent}
	}
	return s
}
