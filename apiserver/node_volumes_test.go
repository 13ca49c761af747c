package apiserver_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// volumeCluster returns a cluster that may store volumes.
func volumeCluster() *object.Cluster {
	c := cluster("home", "10.1.0.0/16")
	c.Status.Level = object.Level
	return c
}

// provisionedVolume returns a volume that was created on a node for a claim in namespace a.
func provisionedVolume(name, claim, node string) *corev1.PersistentVolume {
	v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	v.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes, VolumeHandle: name}
	v.Spec.NodeAffinity = provision.VolumeAffinityFor(node)
	v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "a", Name: claim, UID: types.UID("uid-" + claim)}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	return v
}

func claimOf(name, volume string) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: name}}
	c.UID = types.UID("uid-" + name)
	c.Spec.VolumeName = volume
	return c
}

// podMounting returns a declared Pod on a node that uses a claim.
func podMounting(name, node, claim string) []object.Object {
	p := pod("a", name, node)
	p.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim},
	}}}
	source := &object.Source{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "pods." + name}}
	source.Spec = object.SourceSpec{APIVersion: "v1", Kind: "Pod", Name: name, Commit: "abc", Path: "db.yaml"}
	return []object.Object{p, source}
}

// The options of a volume may hold credentials.
func TestNodeGetsOnlyVolumesOfItsPods(t *testing.T) {
	objects := []object.Object{
		volumeCluster(), claimOf("data", "v1"), provisionedVolume("v1", "data", "n1"),
		claimOf("other", "v2"), provisionedVolume("v2", "other", "n1"),
		claimOf("unbound", ""),
	}
	objects = append(objects, podMounting("db", "n1", "data")...)
	objects = append(objects, podMounting("new", "n1", "unbound")...)
	s := serve(t, apiserver.Config{}, objects...)
	ask := func(node, name string) ([]string, error) {
		p, _ := state.Get[*corev1.Pod](s.store.View(), state.Key{Namespace: "a", Name: name})
		ref := nodeproto.PodRef{Namespace: "a", Name: name, UID: p.UID}
		resp, err := s.agent(node).Config(t.Context(), nodeproto.ConfigRequest{Node: node, Pod: ref})
		return slices.Sorted(maps.Keys(resp.Volumes)), err
	}
	if got, err := ask("n1", "db"); err != nil || !slices.Equal(got, []string{"data"}) {
		t.Errorf("volumes of claims %v, %v, want data", got, err)
	}
	if got, err := ask("n1", "new"); err != nil || len(got) > 0 {
		t.Errorf("volumes of an unbound claim: %v, %v", got, err)
	}
	if got, err := ask("n2", "db"); err == nil {
		t.Errorf("another node got the volumes %v", got)
	}
}

func TestVolumesReportedByNodesAreAdopted(t *testing.T) {
	s := serve(t, apiserver.Config{}, volumeCluster(), provisionedVolume("known", "data", "n1"))
	req := registration("n1")
	shared := provisionedVolume("shared", "files", "n1")
	shared.Spec.NodeAffinity = nil
	shared.Spec.CSI.Driver = provision.DockerVolumes
	shared.Spec.CSI.VolumeAttributes = map[string]string{"type": "none", "o": "bind", "device": "/"}
	foreign := provisionedVolume("foreign", "x", "n1")
	foreign.Spec.CSI.Driver = "ebs.csi.aws.com"
	renamed := provisionedVolume("lost", "db", "n9")
	renamed.Annotations = map[string]string{provision.FormerClaimsAnnotation: "old"}
	for _, v := range []*corev1.PersistentVolume{
		provisionedVolume("known", "changed", "n1"), renamed, shared, foreign,
	} {
		req.Volumes = append(req.Volumes, *v)
	}
	if _, err := s.agent("n1").Register(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	get := func(name string) *corev1.PersistentVolume {
		v, _ := state.Get[*corev1.PersistentVolume](s.store.View(), state.Key{Name: name})
		return v
	}
	if got := get("known").Spec.ClaimRef.Name; got != "data" {
		t.Errorf("a known volume now belongs to claim %s", got)
	}
	lost := get("lost")
	if lost == nil || provision.VolumeNode(lost) != "n1" {
		t.Fatalf("an unknown volume became %+v", lost)
	}
	if claim := lost.Spec.ClaimRef; claim.Name != "db" || claim.UID != "" {
		t.Errorf("an unknown volume belongs to %+v", claim)
	}
	if got := provision.FormerClaims(lost); len(got) != 1 || got[0] != "old" {
		t.Errorf("former claims of an unknown volume = %v, want old", got)
	}
	if got := get("shared"); got == nil || got.Spec.CSI.VolumeAttributes != nil {
		t.Errorf("mount options or attributes were adopted from a node's report: %+v", got)
	}
	if get("foreign") != nil {
		t.Error("a volume of another cluster's driver was adopted")
	}
}

// Polls of an agent that does not support volumes must not keep returning immediately. New volume work must still reach
// its node immediately.
func TestPodsPollReturnsForNewVolumeToErase(t *testing.T) {
	volume := provisionedVolume("v1", "data", "n1")
	s := serve(t, apiserver.Config{}, volumeCluster(), shopNode(metav1.ObjectMeta{Name: "n1"}), volume)
	poll := func(after state.Version, wait time.Duration) nodeproto.PodsResponse {
		resp, err := s.agent("n1").Pods(t.Context(), nodeproto.PodsRequest{
			Node:  "n1",
			After: uint64(after),
			Wait:  metav1.Duration{Duration: wait},
		})
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	before := s.store.View().Version
	answer := make(chan nodeproto.PodsResponse, 1)
	go func() { answer <- poll(before, time.Minute) }()
	statetest.Update(t, s.store, func(tx *state.Txn) {
		doomed, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "v1"})
		doomed = doomed.DeepCopy()
		doomed.Annotations = map[string]string{provision.EraseAnnotation: "true"}
		tx.Update(doomed)
	})
	resp := <-answer
	if !slices.Equal(resp.Erase, []string{"v1"}) {
		t.Fatalf("erase %v, want v1", resp.Erase)
	}
	const short = 50 * time.Millisecond
	start := time.Now()
	if again := poll(state.Version(resp.Version), short); !slices.Equal(again.Erase, []string{"v1"}) {
		t.Errorf("the next response asks to erase %v", again.Erase)
	}
	if took := time.Since(start); took < short {
		t.Errorf("the next poll returned after %s although nothing changed", took)
	}
}

func TestVolumeIsDeletedAfterLastNodeErasesIt(t *testing.T) {
	shared := provisionedVolume("v1", "data", "")
	shared.Spec.NodeAffinity = nil
	shared.Annotations = map[string]string{provision.NodesAnnotation: "n1,n2"}
	objects := []object.Object{volumeCluster(), shared}
	for _, name := range []string{"n1", "n2", "n3"} {
		objects = append(objects, shopNode(metav1.ObjectMeta{Name: name}))
	}
	s := serve(t, apiserver.Config{}, objects...)
	report := func(node string) *corev1.PersistentVolume {
		err := s.agent(node).Report(t.Context(), nodeproto.Report{
			Node:    node,
			Volumes: []nodeproto.VolumeReport{{Name: "v1", Erased: true}},
		})
		if err != nil {
			t.Fatal(err)
		}
		v, _ := state.Get[*corev1.PersistentVolume](s.store.View(), state.Key{Name: "v1"})
		return v
	}
	if report("n1") == nil {
		t.Fatal("a volume that nobody asked to erase is gone")
	}
	statetest.Update(t, s.store, func(tx *state.Txn) {
		doomed, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "v1"})
		doomed = doomed.DeepCopy()
		doomed.Annotations[provision.EraseAnnotation] = "true"
		tx.Update(doomed)
	})
	if report("n3") == nil || report("n1") == nil {
		t.Fatal("the volume is gone before n2 has erased it")
	}
	if report("n2") != nil {
		t.Error("the volume is still there")
	}
}

func TestClaimReportsCurrentCapacity(t *testing.T) {
	claim := claimOf("data", "v1")
	claim.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{
		Type:   corev1.PersistentVolumeClaimFileSystemResizePending,
		Status: corev1.ConditionTrue,
	}}
	node := shopNode(metav1.ObjectMeta{Name: "n1"})
	s := serve(t, apiserver.Config{}, volumeCluster(), node, claim, provisionedVolume("v1", "data", "n1"))
	err := s.agent("n1").Report(t.Context(), nodeproto.Report{
		Node:    "n1",
		Volumes: []nodeproto.VolumeReport{{Name: "v1", Capacity: resource.MustParse("2Gi")}},
	})
	got, _ := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), state.KeyOf(claim))
	if err != nil || got.Status.Capacity.Storage().String() != "2Gi" || len(got.Status.Conditions) > 0 {
		t.Errorf("%v; status %+v", err, got.Status)
	}
	volume, _ := state.Get[*corev1.PersistentVolume](s.store.View(), state.Key{Name: "v1"})
	if volume.Annotations[provision.ProvisionedAnnotation] != "true" {
		t.Error("nothing says that the volume's data exists")
	}
}

func TestPodsPollReturnsForVolumeToExpand(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
	claim.Spec.VolumeName = "v1"
	claim.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{
		Type: corev1.PersistentVolumeClaimFileSystemResizePending,
	}}
	volume := provisionedVolume("v1", "data", "n1")
	s := serve(t, apiserver.Config{}, volumeCluster(), shopNode(metav1.ObjectMeta{Name: "n1"}), volume)
	before := s.store.View().Version
	answer := make(chan nodeproto.PodsResponse, 1)
	go func() {
		resp, err := s.agent("n1").Pods(t.Context(), nodeproto.PodsRequest{
			Node:  "n1",
			After: uint64(before),
			Wait:  metav1.Duration{Duration: time.Minute},
		})
		if err != nil {
			t.Error(err)
		}
		answer <- resp
	}()
	statetest.Update(t, s.store, func(tx *state.Txn) {
		larger, _ := state.Get[*corev1.PersistentVolume](tx, state.Key{Name: "v1"})
		larger = larger.DeepCopy()
		larger.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("7Gi")}
		tx.Update(larger)
		tx.Create(claim)
	})
	if size := (<-answer).Grow["v1"]; size.String() != "7Gi" {
		t.Errorf("the node is asked to expand the volume to %s, want 7Gi", size.String())
	}
}

func TestJoinedNodeCannotReplaceAnotherNodesVolume(t *testing.T) {
	s := serve(t, apiserver.Config{}, volumeCluster(),
		provisionedVolume("current", "data", "n2"), provisionedVolume("old", "data", "n1"))
	req := registration("n1")
	if _, err := s.agent("n1").Register(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"old", "invented"} {
		v := provisionedVolume(name, "data", "n1")
		v.Annotations = map[string]string{object.GenerationAnnotation: "99", object.ReplacesAnnotation: "current"}
		req.Volumes = append(req.Volumes, *v)
	}
	if _, err := s.agent("n1").Register(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	view := s.store.View()
	current, _ := state.Get[*corev1.PersistentVolume](view, state.Key{Name: "current"})
	if newer := volumes.Replacement(view, current); newer != nil {
		t.Errorf("volume %s replaces it", newer.Name)
	}
}
