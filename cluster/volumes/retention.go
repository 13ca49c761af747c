package volumes

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// minRetention is the shortest time for which data is kept. If a removed claim is declared again while its Pod is
	// still terminating, the claim is deleted with the Pod and recreated a moment later. The data must survive that
	// gap.
	minRetention = time.Minute
	// maxWarning includes every day of a week.
	maxWarning = 7 * 24 * time.Hour
	// maxExpiredClaims keeps the Cluster small.
	maxExpiredClaims = 500
)

const (
	// composeAnnotation is "true" or "false" if a volume's attributes do not tell whether it holds Compose's data.
	composeAnnotation = "mainstay.dev/compose-data"
	// warnedAnnotation is how long the cluster has warned of a volume's expiry while it was in sync.
	warnedAnnotation = "mainstay.dev/warned-for"
)

// RetentionPeriod returns how long released volumes are kept, unless they are kept forever.
func RetentionPeriod(r state.Reader) time.Duration {
	period := provision.DefaultKeepVolumes
	if cluster := tables.Cluster(r); cluster != nil && cluster.Spec.KeepVolumes != nil {
		period = cluster.Spec.KeepVolumes.Duration
	}
	return max(period, minRetention)
}

// WarningPeriod returns how long the cluster warns before a volume expires.
func WarningPeriod(r state.Reader) time.Duration { return min(RetentionPeriod(r), maxWarning) }

// IsKeptForever reports whether a volume never expires under the settings of a cluster, which may be nil. Compose never
// deletes data by itself. But the copy that a move leaves behind is Mainstay's own.
func IsKeptForever(r state.Reader, cluster *object.Cluster, volume *corev1.PersistentVolume) bool {
	switch {
	case !provision.IsProvisionedVolume(volume):
		return true
	case isMarkedForDeletion(volume):
		return false
	case volume.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete:
		return true
	case cluster != nil && cluster.Spec.KeepVolumes != nil:
		return false
	}
	return holdsComposeData(r, volume) && NewestCopy(r, volume).Name == volume.Name
}

// holdsComposeData errs on the side of true for a volume that an older version has released.
func holdsComposeData(r state.Reader, volume *corev1.PersistentVolume) bool {
	if recorded, ok := volume.Annotations[composeAnnotation]; ok {
		return recorded == "true"
	}
	namespace, ok := state.Get[*corev1.Namespace](r, state.Key{Name: claimKey(volume).Namespace})
	return hasComposeAttributes(volume) || ok && namespace.Labels[object.ComposeProjectLabel] != ""
}

func hasComposeAttributes(volume *corev1.PersistentVolume) bool {
	attributes := volume.Spec.CSI.VolumeAttributes
	return attributes[dockeropts.SizeAttribute] != "" || attributes[dockeropts.RootModeAttribute] != ""
}

// RecordFormat records on a bound volume whether its claim is from a Compose project, for when the claim is gone.
func RecordFormat(tx *state.Txn, claim *corev1.PersistentVolumeClaim, volume *corev1.PersistentVolume) {
	if !provision.IsProvisionedVolume(volume) {
		return
	}
	isCompose := claim.Labels[object.ComposeProjectLabel] != ""
	recorded := cmp.Or(volume.Annotations[composeAnnotation], strconv.FormatBool(hasComposeAttributes(volume)))
	if recorded == strconv.FormatBool(isCompose) {
		return
	}
	changed := volume.DeepCopy()
	annotate(changed, composeAnnotation, strconv.FormatBool(isCompose))
	tx.Update(changed)
}

// WarnedFor returns how long the cluster has warned of a volume's expiry. ok is false if it does not warn.
func WarnedFor(volume *corev1.PersistentVolume) (warned time.Duration, ok bool) {
	warned, err := time.ParseDuration(volume.Annotations[warnedAnnotation])
	return warned, err == nil && !isMarkedForDeletion(volume)
}

// SetWarnedFor sets what WarnedFor returns.
func SetWarnedFor(volume *corev1.PersistentVolume, warned time.Duration) {
	annotate(volume, warnedAnnotation, warned.Truncate(time.Second).String())
}

// ClearWarning ends the warning of a volume's expiry.
func ClearWarning(volume *corev1.PersistentVolume) { delete(volume.Annotations, warnedAnnotation) }

// ClearDeadline removes a volume's retention deadline.
func ClearDeadline(volume *corev1.PersistentVolume) {
	delete(volume.Annotations, provision.KeptUntilAnnotation)
	delete(volume.Annotations, deletedByAnnotation)
	ClearWarning(volume)
}

// RecordExpiry remembers the claim of an expired volume, if that had its newest data.
func RecordExpiry(tx *state.Txn, volume *corev1.PersistentVolume, now time.Time) {
	key := claimKey(volume)
	if last := LastVolume(tx, key); last != nil && last.Name != volume.Name {
		return
	}
	expired := object.ExpiredClaim{Claim: key.String(), At: metav1.NewTime(now.Truncate(time.Second))}
	tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) {
		all := append(withoutClaim(s.ExpiredClaims, key), expired)
		s.ExpiredClaims = all[max(0, len(all)-maxExpiredClaims):]
	})
}

func withoutClaim(all []object.ExpiredClaim, key state.Key) []object.ExpiredClaim {
	return slices.DeleteFunc(all, func(e object.ExpiredClaim) bool { return e.Claim == key.String() })
}

// ExpiredAt returns when the data of a claim expired. ok is false if it has not, or if the claim has returned since.
func ExpiredAt(r state.Reader, claim state.Key) (at time.Time, ok bool) {
	cluster := tables.Cluster(r)
	if cluster == nil || len(cluster.Status.ExpiredClaims) == 0 {
		return time.Time{}, false
	}
	name := claim.String()
	for _, expired := range cluster.Status.ExpiredClaims {
		if expired.Claim == name {
			return expired.At.Time, true
		}
	}
	return time.Time{}, false
}

// detectExpiredData records a loss if a claim has returned after its data expired, and has got no other data.
func detectExpiredData(tx *state.Txn, claim *corev1.PersistentVolumeClaim) {
	key := state.KeyOf(claim)
	at, hasExpired := ExpiredAt(tx, key)
	if !hasExpired || BoundVolume(tx, claim) == nil {
		return
	}
	tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) {
		s.ExpiredClaims = withoutClaim(s.ExpiredClaims, key)
	})
	volume := BoundVolume(tx, claim).DeepCopy()
	hasData := volume.Annotations[object.RestoredFromAnnotation] != "" || len(provision.FormerClaims(volume)) > 0 ||
		sourceOf(claim).HasData()
	if provision.IsProvisionedVolume(volume) && !hasData {
		lineage.AddLosses(volume, newLoss(volume.Name, object.LossEmpty, time.Time{}, at))
		tx.Update(volume)
	}
}
