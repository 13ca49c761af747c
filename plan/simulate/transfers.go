package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/cluster/rescue"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/cluster/wal"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// reportTransfers lists the claims that the commit gives another volume, and those that newly need one in vain.
func (f *fork) reportTransfers(before, after state.Reader) (all []effect.Transfer) {
	for _, task := range f.transfers {
		if t, ok := f.describeTransfer(before, after, task); ok {
			all = append(all, t)
		}
	}
	for claim := range state.List[*corev1.PersistentVolumeClaim](after, "") {
		if hasLostData(before, claim.Spec.VolumeName) && !hasLostData(after, claim.Spec.VolumeName) {
			t := effect.Transfer{Type: effect.LossAccepted, Namespace: claim.Namespace, Claim: claim.Name}
			t.ComposeName = composeName(after, state.KeyOf(claim))
			all = append(all, t)
		}
		move := podcontrol.MoveOf(after, claim)
		if move.Reason == "" || move.Obstacle == "" {
			continue
		}
		if old := claimOf(before, state.KeyOf(claim)); old == nil || podcontrol.MoveOf(before, old).Reason == "" {
			t := effect.Transfer{Type: object.TaskMove, Namespace: claim.Namespace, Claim: claim.Name}
			f.setSource(&t, volumes.BoundVolume(after, claim))
			t.Obstacle, t.ComposeName = move.Obstacle, composeName(after, state.KeyOf(claim))
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b effect.Transfer) int { return strings.Compare(a.Name(), b.Name()) })
	return all
}

// unfinishedRestoreNotes names the restores that have begun before the commit, and so are none of its changes.
func unfinishedRestoreNotes(r state.Reader) (notes []object.Problem) {
	for task := range state.List[*object.VolumeTask](r, "") {
		if task.Spec.Commit == "" || !rescue.IsRestore(r, task) {
			continue
		}
		message := fmt.Sprintf("%s %s, as commit %s has asked: `mainstay status` shows the progress",
			volumes.NameOfClaim(r, task), volumes.DescribeTask(task), display.ShortCommit(task.Spec.Commit))
		notes = append(notes, object.Problem{Code: object.CodeRecommendation, Message: message})
	}
	return notes
}

func hasLostData(r state.Reader, name string) bool {
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: name})
	return ok && len(volumes.DataLosses(volume)) > 0
}

func claimOf(r state.Reader, key state.Key) *corev1.PersistentVolumeClaim {
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](r, key)
	return claim
}

// volumeOf returns the name of the volume that a claim is bound to, or "".
func volumeOf(r state.Reader, key state.Key) string {
	if claim := claimOf(r, key); claim != nil && volumes.BoundVolume(r, claim) != nil {
		return claim.Spec.VolumeName
	}
	return ""
}

// newerOneOffs returns the one-off services that run after a restore, although they are newer than its data.
func newerOneOffs(before, after state.Reader, task *object.VolumeTask) []object.OneOffService {
	at, isKnown := oneoff.DataTime(before, task)
	if !isKnown {
		return nil
	}
	key := volumes.ClaimOfTask(task)
	services := oneoff.Services(after, key)
	for _, old := range oneoff.Services(before, key) { // the simulated run has replaced the real one
		isSame := func(s object.OneOffService) bool { return s.Name == old.Name && s.Commit == old.Commit }
		if i := slices.IndexFunc(services, isSame); i >= 0 {
			services[i] = old
		}
	}
	return object.NewerOneOffs(services, at)
}

// describeTransfer describes the outcome of a task. ok is false if the task was cancelled, was already stuck before the
// commit, or only gives a new claim its empty volume.
func (f *fork) describeTransfer(before, after state.Reader, task *object.VolumeTask) (t effect.Transfer, ok bool) {
	key := volumes.ClaimOfTask(task)
	t = effect.Transfer{Type: task.Spec.Type, Namespace: key.Namespace, Claim: key.Name, ToNode: task.Spec.Node}
	t.ComposeName = composeName(after, key)
	previous := volumeOf(before, key)
	if left := tables.Transfer(after, key); left != nil && left.UID == task.UID {
		if old := tables.Transfer(before, key); old != nil && old.UID == task.UID || isUnwanted(after, left) {
			return t, false
		}
		t.Obstacle = cmp.Or(volumes.TaskObstacle(left), "it does not complete")
	} else if hasCompleted(after, task) {
		t.Released = previous
	} else {
		return t, false
	}
	if t.Released != "" && rescue.IsRestore(before, task) {
		for _, job := range oneoff.Dependents(after, key) {
			t.RunAgain = append(t.RunAgain, wording.Short(job).String())
		}
		t.Warning = oneoff.Warning(newerOneOffs(before, after, task))
	}
	if task.Spec.Commit != "" && t.Released != "" {
		t.Undo = trailer.For(tables.Cluster(after)).Line(plan.RestoreVolume, t.Name()+"@"+t.Released)
	}
	source := task.Spec.Restore
	if source == nil {
		old, _ := state.Get[*corev1.PersistentVolume](before, state.Key{Name: task.Spec.Volume})
		current, _ := state.Get[*corev1.PersistentVolume](after, state.Key{Name: task.Spec.Volume})
		f.setSource(&t, cmp.Or(old, current))
		return t, true
	}
	if from := (state.Key{Namespace: source.Namespace, Name: source.Claim}); from != key {
		t.Source = from.String()
	}
	t.Backup = f.backupFor(before, source)
	return t, t.Backup != nil || previous != "" || !source.AllowEmpty
}

// isUnwanted reports whether a task waits only for a Pod to use its claim.
func isUnwanted(r state.Reader, task *object.VolumeTask) bool {
	key := volumes.ClaimOfTask(task)
	hasPod := func(c podcontrol.Consumer) bool { return c.Pod != nil }
	return task.Spec.Commit == "" && volumeOf(r, key) == "" &&
		!slices.ContainsFunc(podcontrol.Consumers(r, key), hasPod)
}

// hasCompleted reports whether a task that is gone has given its claim a volume. Another task may have followed.
func hasCompleted(r state.Reader, task *object.VolumeTask) bool {
	name := task.Spec.Volume
	if task.Spec.NewVolume != nil {
		name = task.Spec.NewVolume.Name
	} else if task.Spec.Type != object.TaskRebind {
		return false
	}
	bound := volumeOf(r, volumes.ClaimOfTask(task))
	volume, ok := state.Get[*corev1.PersistentVolume](r, state.Key{Name: name})
	return ok && (bound == name || volume.Annotations[provision.EraseAnnotation] != "true" &&
		task.Spec.Step == object.StepFinish && volumes.NewestCopy(r, volume).Name == bound)
}

// setSource describes the volume whose data a transfer takes. The volume may be nil.
func (f *fork) setSource(t *effect.Transfer, volume *corev1.PersistentVolume) {
	if volume == nil {
		return
	}
	t.Volume, t.FromNode = volume.Name, provision.VolumeNode(volume)
	if csi := volume.Spec.CSI; csi == nil || csi.VolumeAttributes[dockeropts.SizeAttribute] != dockeropts.OpenSize {
		t.Capacity = volume.Spec.Capacity.Storage().String()
	}
	if ref := volume.Spec.ClaimRef; ref != nil && (ref.Namespace != t.Namespace || ref.Name != t.Claim) {
		t.Source = ref.Namespace + "/" + ref.Name
	}
	if f.Usage == nil {
		return
	}
	if used, ok := f.Usage.Get(t.FromNode).Volume(volume.Name); ok && !used.Shared {
		t.Used = new(int64(used.Bytes.Used))
	}
}

// backupFor returns the backup that a restore selects among those that the cluster knows, or nil.
func (f *fork) backupFor(r state.Reader, source *object.RestoreSource) *effect.RestoredBackup {
	backup, ok := state.Get[*object.Backup](r, state.Key{Namespace: source.Namespace, Name: source.Claim})
	if !ok {
		return nil
	}
	source = source.DeepCopy()
	if newest, _ := volumes.NewestBackup(r, state.KeyOf(backup)); newest != nil && source.ID == "" && source.At == nil {
		source.ID, source.RollsForward = newest.ID, true
	}
	s := wal.Selected(backup, source, f.started)
	if s == nil {
		return nil
	}
	age := f.started.Sub(s.Time.Time)
	return &effect.RestoredBackup{
		ID:         s.ID,
		Time:       s.Time.UTC(),
		AgeSeconds: int64(max(age, 0).Seconds()),
		IsFuture:   age < -time.Minute,
		Bytes:      s.Bytes,
		WALUntil:   s.WALUntil,
	}
}

// withoutReplaced omits the volumes that a transfer releases, unless their data is deleted. Their claims stay.
func withoutReplaced(released []plan.VolumeChange, transfers []effect.Transfer) []plan.VolumeChange {
	return slices.DeleteFunc(released, func(v plan.VolumeChange) bool {
		releases := func(t effect.Transfer) bool { return t.Released == v.Volume }
		return !v.Deleted && slices.ContainsFunc(transfers, releases)
	})
}
