package volumes_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// The store has two more claims: shop/other names the volume disk, and shop/idle names none.
func TestReservedVolumeForClaim(t *testing.T) {
	small := func(v *corev1.PersistentVolume) { v.Spec.Capacity = storage("1Gi") }
	free := func(v *corev1.PersistentVolume) { v.Spec.ClaimRef = nil }
	many := func(c *corev1.PersistentVolumeClaim) {
		c.Spec.AccessModes = append(c.Spec.AccessModes, corev1.ReadWriteMany)
	}
	for name, tc := range map[string]struct {
		claim  []changeClaim
		volume []changeVolume
		want   bool
	}{
		"left by an earlier claim of its name": {want: true},
		"of the class that it names":           {claim: []changeClaim{ofClass("local")}, want: true},
		"of another class":                     {claim: []changeClaim{ofClass("fast")}},
		"a device":                             {volume: []changeVolume{device}},
		"left by a claim of another name":      {volume: []changeVolume{releasedBy("shop", "gone")}},
		"left in another namespace":            {volume: []changeVolume{releasedBy("bank", "data")}},
		"that is being deleted":                {volume: []changeVolume{terminating}},
		"whose data is being deleted":          {volume: []changeVolume{annotated(provision.EraseAnnotation, "true")}},

		"named": {claim: []changeClaim{withVolumeName("disk")}, want: true},
		"named, left by another claim": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{releasedBy("shop", "gone")},
			want:   true,
		},
		"named, left by a claim that has come back without it": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{releasedBy("shop", "idle")},
			want:   true,
		},
		"named, but another claim has it": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{releasedBy("shop", "other")},
		},
		"named, but left in another namespace": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{releasedBy("bank", "data")},
		},
		"named, but of another class": {claim: []changeClaim{withVolumeName("disk"), ofClass("fast")}},
		"named, but its data is being deleted": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{annotated(provision.EraseAnnotation, "true")},
		},
		"named, but there is none": {claim: []changeClaim{withVolumeName("tape")}},
		"named and free": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{free},
			want:   true,
		},
		"named and free, but too small": {
			claim:  []changeClaim{withVolumeName("disk")},
			volume: []changeVolume{free, small},
		},
		"named and free, but without an access mode": {
			claim:  []changeClaim{withVolumeName("disk"), many},
			volume: []changeVolume{free},
		},
	} {
		t.Run(name, func(t *testing.T) {
			claim := testClaim("data", tc.claim...)
			s := newStore(t, claim, testVolume("disk", tc.volume...),
				testClaim("other", withVolumeName("disk")), testClaim("idle"))
			if got := volumes.ReservedVolume(s.View(), claim); (got != nil) != tc.want {
				t.Errorf("the claim gets %v, want a volume: %v", got, tc.want)
			}
		})
	}
}

func TestClaimGetsNewestReleasedVolume(t *testing.T) {
	made := func(ago time.Duration) changeVolume {
		return func(v *corev1.PersistentVolume) { v.CreationTimestamp = metav1.NewTime(now.Add(-ago)) }
	}
	s := newStore(t, testVolume("a", made(2*time.Hour)), testVolume("b", made(time.Hour)),
		testVolume("c", made(3*time.Hour)))
	if got := volumes.ReservedVolume(s.View(), testClaim("data")); got.Name != "b" {
		t.Errorf("the claim gets %s, want b", got.Name)
	}
}

func TestBoundVolumeRequiresClaimRef(t *testing.T) {
	s := newStore(t, testVolume("disk"), testVolume("free", declared))
	for name, tc := range map[string]struct {
		claim        *corev1.PersistentVolumeClaim
		bound, named bool
	}{
		"unbound":                       {claim: testClaim("data")},
		"bound":                         {testClaim("data", withVolumeName("disk"), withEarlierUID), true, true},
		"bound to one before it":        {testClaim("data", withVolumeName("disk")), false, true},
		"naming what another claim has": {claim: testClaim("other", withVolumeName("disk"))},
		"naming a free volume":          {claim: testClaim("data", withVolumeName("free"))},
		"naming a missing volume":       {claim: testClaim("data", withVolumeName("tape"))},
	} {
		t.Run(name, func(t *testing.T) {
			if got := volumes.BoundVolume(s.View(), tc.claim) != nil; got != tc.bound {
				t.Errorf("bound = %v, want %v", got, tc.bound)
			}
			if got := volumes.NamedVolume(s.View(), tc.claim) != nil; got != tc.named {
				t.Errorf("named = %v, want %v", got, tc.named)
			}
		})
	}
}

// withEarlierUID gives a claim the UID of the earlier claim that testVolume refers to.
func withEarlierUID(c *corev1.PersistentVolumeClaim) { c.UID = "before" }

func TestAvailableVolumesSatisfyClaim(t *testing.T) {
	sized := func(size string) changeVolume {
		return func(v *corev1.PersistentVolume) { v.Spec.Capacity = storage(size) }
	}
	fast := func(v *corev1.PersistentVolume) { v.Labels = map[string]string{"speed": "fast"} }
	slow := func(v *corev1.PersistentVolume) { v.Spec.StorageClassName = "slow" }
	s := newStore(t,
		testVolume("ample", declared, sized("4Gi")),
		testVolume("exact", declared),
		testVolume("fast", declared, fast, sized("3Gi")),
		testVolume("small", declared, sized("1Gi")),
		testVolume("slow", declared, slow),
		testVolume("device", declared, device),
		testVolume("going", declared, terminating),
		testVolume("reserved", declared, releasedBy("shop", "other")),
	)
	selecting := func(operator metav1.LabelSelectorOperator) changeClaim {
		return func(c *corev1.PersistentVolumeClaim) {
			c.Spec.Selector = &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{
				Key:      "speed",
				Operator: operator,
			}}}
		}
	}
	for name, tc := range map[string]struct {
		claim changeClaim
		want  []string // the best first
	}{
		"of the default class":   {ofClass("local"), []string{"exact", "fast", "ample"}},
		"of another class":       {ofClass("slow"), []string{"slow"}},
		"with a selector":        {selecting(metav1.LabelSelectorOpExists), []string{"fast"}},
		"with a broken selector": {selecting("Like"), nil},
		"naming a volume":        {withVolumeName("exact"), nil},
		"for several nodes": {func(c *corev1.PersistentVolumeClaim) {
			c.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, volume := range volumes.AvailableVolumes(s.View(), testClaim("data", tc.claim)) {
				got = append(got, volume.Name)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("volumes (-want +got):\n%s", diff)
			}
		})
	}
}

func TestVolumeNodeAffinity(t *testing.T) {
	inZone := func(operator corev1.NodeSelectorOperator) *corev1.VolumeNodeAffinity {
		zone := corev1.NodeSelectorRequirement{Key: "zone", Operator: operator, Values: []string{"z1"}}
		return &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{zone}}},
		}}
	}
	for name, tc := range map[string]struct {
		affinity *corev1.VolumeNodeAffinity
		want     []string
	}{
		"anywhere":               {nil, []string{"n1", "n2"}},
		"an empty affinity":      {&corev1.VolumeNodeAffinity{}, []string{"n1", "n2"}},
		"on its node":            {provision.VolumeAffinityFor("n2"), []string{"n2"}},
		"in its zone":            {inZone(corev1.NodeSelectorOpIn), []string{"n1"}},
		"with a broken affinity": {inZone("Like"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			volume := testVolume("disk", func(v *corev1.PersistentVolume) { v.Spec.NodeAffinity = tc.affinity })
			var got []string
			for _, node := range []*corev1.Node{
				{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{"zone": "z1"}}},
				{ObjectMeta: metav1.ObjectMeta{Name: "n2", Labels: map[string]string{"zone": "z2"}}},
			} {
				if volumes.MountableOn(volume, node) {
					got = append(got, node.Name)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("nodes %v, want %v", got, tc.want)
			}
		})
	}
}

// Two such Pods must never run concurrently, so a Deployment stops the old one first.
func TestPodWritesSingleNodeVolume(t *testing.T) {
	many := []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}
	claimMany := func(c *corev1.PersistentVolumeClaim) { c.Spec.AccessModes = many }
	readMany := func(c *corev1.PersistentVolumeClaim) {
		c.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadOnlyMany}
	}
	volumeMany := func(v *corev1.PersistentVolume) { v.Spec.AccessModes = many }
	readOnly := func(p *corev1.Pod) { p.Spec.Volumes[0].PersistentVolumeClaim.ReadOnly = true }
	lost := func(p *corev1.Pod) { p.Spec.Volumes[0].PersistentVolumeClaim.ClaimName = "missing" }
	for name, tc := range map[string]struct {
		pod    func(*corev1.Pod)
		claim  []changeClaim
		volume []changeVolume
		want   bool
	}{
		"to an unbound claim":             {want: true},
		"to an unbound shared claim":      {claim: []changeClaim{claimMany}},
		"to an unbound claim for readers": {claim: []changeClaim{readMany}},
		"to a volume": {
			claim: []changeClaim{withVolumeName("disk"), withEarlierUID, claimMany},
			want:  true,
		},
		"to a shared volume": {
			claim:  []changeClaim{withVolumeName("disk"), withEarlierUID},
			volume: []changeVolume{volumeMany},
		},
		"not at all":         {pod: readOnly},
		"to no claim":        {pod: func(p *corev1.Pod) { p.Spec.Volumes[0] = corev1.Volume{Name: "tmp"} }},
		"to a missing claim": {pod: lost},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t, testClaim("data", tc.claim...), testVolume("disk", tc.volume...))
			pod := testPod()
			if tc.pod != nil {
				tc.pod(pod)
			}
			if got := volumes.WritesSingleNodeVolume(s.View(), "shop", &pod.Spec); got != tc.want {
				t.Errorf("writes alone = %v, want %v", got, tc.want)
			}
		})
	}
}
