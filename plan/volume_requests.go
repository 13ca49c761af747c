package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/cluster/wal"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// transferRequest is a transfer that a commit requests.
type transferRequest struct {
	transferTrailer
	line string // "" if the files of the commit imply it
	spec object.VolumeTaskSpec
}

// RequestTransfers adds the lines of TransferTrailers to a plan that was computed from desired and r. deletes are the
// commit's DeletedVolumes. It also adds the renames that need no line, and returns a problem for each transfer that
// cannot be applied.
func (p *Plan) RequestTransfers(r state.Reader, desired []Desired, lines, deletes []string) (all []object.Problem) {
	q := requestChecker{r: r, desired: desired, named: slices.Clone(deletes)}
	for _, line := range lines {
		request, err := q.check(line)
		if err == nil && p.scope.Only != "" && request.claim.Namespace != p.scope.Only {
			err = errors.New("the volume belongs to another project")
		}
		if err != nil {
			all = append(all, invalidTrailer(line, err))
			continue
		}
		p.transfers = append(p.transfers, *request)
	}
	return append(all, p.requestNamedVolumes(&q)...)
}

// TransferTrailers returns the lines that RequestTransfers has added.
func (p *Plan) TransferTrailers() (lines []string) {
	for i := range p.transfers {
		if line := p.transfers[i].line; line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// WasApplied reports whether a volume records that a commit's line of TransferTrailers has been applied.
func WasApplied(r state.Reader, line, commit string) bool {
	t, err := parseTransferTrailer(line)
	t.resolve(r, nil)
	return err == nil && volumes.WasRestoredBy(r, t.claim, commit)
}

// startTransfers starts the transfers of a plan, and cancels those of the repository's earlier commits that cannot
// succeed.
func (p *Plan) startTransfers(tx *state.Txn, commit string, now time.Time) {
	volumes.CancelRequested(tx, now, func(task *object.VolumeTask) bool {
		isGone := task.Spec.Type == object.TaskRebind &&
			volumes.OwnVolume(tx, volumes.ClaimOfTask(task), task.Spec.Volume) == nil
		isEarlier := task.Spec.Commit != commit && volumes.Requester(tx, task) == p.scope.Only
		return isEarlier && (task.Status.NotFound || isGone)
	})
	for i := range p.transfers {
		request := &p.transfers[i]
		if request.accepts {
			acceptDataLosses(tx, request.claim)
			continue
		}
		if claim := volumes.BoundClaim(tx, request.spec.Volume); claim != nil && state.KeyOf(claim) == request.claim {
			if task := tables.Transfer(tx, request.claim); task != nil && task.Spec.Commit != "" {
				volumes.CancelTask(tx, task, now) // The claim is to keep its volume.
			}
			continue
		}
		volumes.Promise(tx, request.spec.Volume, request.claim, now)
		spec := request.spec
		spec.Commit = cmp.Or(commit, "planned")
		volumes.StartTask(tx, request.claim.Namespace, spec, now)
	}
}

// acceptDataLosses accepts the losses of one claim, or with the zero Key those of all.
func acceptDataLosses(tx *state.Txn, key state.Key) {
	if key.Name != "" {
		volumes.AcceptDataLosses(tx, key)
		return
	}
	for _, claim := range slices.Collect(state.List[*corev1.PersistentVolumeClaim](tx, "")) {
		volumes.AcceptDataLosses(tx, state.KeyOf(claim))
	}
}

// requestChecker checks the lines of one commit.
type requestChecker struct {
	r       state.Reader
	desired []Desired
	named   []string // the claims of the lines so far
}

func (q *requestChecker) check(line string) (*transferRequest, error) {
	t, err := parseTransferTrailer(line)
	if err != nil {
		return nil, err
	}
	t.resolve(q.r, q.desired)
	request := &transferRequest{transferTrailer: t, line: line}
	if t.accepts {
		if t.claim.Name != "" && volumes.LastVolume(q.r, t.claim) == nil {
			return nil, fmt.Errorf("%s has no data: copy the line from `mainstay health`", q.title(t.claim))
		}
		return request, nil
	}
	for _, key := range []state.Key{t.claim, t.from} {
		if key.Name != "" && slices.Contains(q.named, key.String()) {
			return nil, fmt.Errorf("another line also names %s: remove one", q.title(key))
		}
		q.named = append(q.named, key.String())
	}
	claim, _ := q.declaration(t.claim)
	if claim == nil && t.isRename() && q.declaresImageClaim(t.claim) {
		claim = &corev1.PersistentVolumeClaim{} // it is created once it has a volume
	}
	switch {
	case tables.Level(q.r) < object.BackupsLevel:
		return nil, errors.New("not all servers support it: upgrade the older ones")
	case claim == nil && q.isProject(t.claim.Namespace):
		return nil, fmt.Errorf("the project has no such volume; it has %s", q.volumesOf(t.claim.Namespace))
	case claim == nil:
		return nil, fmt.Errorf("the repository declares neither claim %s nor a StatefulSet that creates it", t.claim)
	}
	switch {
	case t.isRename():
		request.spec, err = q.rename(t, claim)
	case t.volume != "":
		request.spec, err = q.rebind(t, claim)
	default:
		request.spec, err = q.restore(t, claim)
	}
	request.spec.Claim = t.claim.Name
	return request, err
}

// declaration returns a declared claim, or the template from which a StatefulSet would create it, or nil. isNeeded is
// false if the StatefulSet has too few replicas for that.
func (q *requestChecker) declaration(key state.Key) (claim *corev1.PersistentVolumeClaim, isNeeded bool) {
	prefix, ordinal, hasOrdinal := object.SplitOrdinal(key.Name)
	for i := range q.desired {
		switch o := q.desired[i].Object.(type) {
		case *corev1.PersistentVolumeClaim:
			if state.KeyOf(o) == key {
				return o, true
			}
		case *appsv1.Deployment:
			if live, exists := state.Get[*corev1.PersistentVolumeClaim](q.r, key); exists && hasImageClaim(o, key) {
				claim, isNeeded = live, true
			}
		case *appsv1.StatefulSet:
			for j := range o.Spec.VolumeClaimTemplates {
				template := &o.Spec.VolumeClaimTemplates[j]
				if hasOrdinal && o.Namespace == key.Namespace && template.Name+"-"+o.Name == prefix {
					index := ordinal - object.FirstOrdinal(o)
					claim, isNeeded = template, index >= 0 && index < int(ptr.Deref(o.Spec.Replicas, 1))
				}
			}
		}
	}
	return claim, isNeeded
}

func (q *requestChecker) declaresImageClaim(key state.Key) bool {
	return slices.ContainsFunc(q.desired, func(d Desired) bool {
		deployment, ok := d.Object.(*appsv1.Deployment)
		return ok && hasImageClaim(deployment, key)
	})
}

func hasImageClaim(d *appsv1.Deployment, key state.Key) bool {
	template := &d.Spec.Template
	return d.Namespace == key.Namespace && dockeropts.IsImageClaim(template.Annotations, &template.Spec, key.Name)
}

func (q *requestChecker) rename(
	t transferTrailer, claim *corev1.PersistentVolumeClaim,
) (spec object.VolumeTaskSpec, err error) {
	if _, isNeeded := q.declaration(t.from); isNeeded {
		if q.declaresImageClaim(t.from) {
			const text = "%s keeps the VOLUMEs of a service that stays: remove the line, and copy the files instead"
			return spec, fmt.Errorf(text, t.from)
		}
		if q.isProject(t.from.Namespace) {
			return spec, fmt.Errorf("%s is still declared: remove it", q.title(t.from))
		}
		return spec, fmt.Errorf("%s is still declared: remove it, or copy its data with a dataSource", q.title(t.from))
	}
	volume := volumes.LastVolume(q.r, t.from)
	if own := volumes.LastVolume(q.r, t.claim); volume == nil && own != nil &&
		slices.Contains(tables.FormerClaims(own), t.from) {
		volume = own // The line is repeated.
	}
	if volume == nil {
		if q.isProject(t.from.Namespace) || q.isProject(t.claim.Namespace) {
			return spec, fmt.Errorf("the cluster has no data of %s: correct the name, or remove the line", t.from)
		}
		const text = "claim %s has no volume: see `mainstay get pv`, or use its Backup as a dataSource"
		return spec, fmt.Errorf(text, t.from)
	}
	spec = object.VolumeTaskSpec{Type: object.TaskRebind, Volume: volume.Name}
	spec.Reason = "claim " + t.from.String() + " was renamed"
	return spec, q.checkVolume(volume, claim)
}

func (q *requestChecker) rebind(
	t transferTrailer, claim *corev1.PersistentVolumeClaim,
) (spec object.VolumeTaskSpec, err error) {
	volume := volumes.OwnVolume(q.r, t.claim, t.volume)
	if volume == nil {
		const text = "%s is neither a date nor a volume of %s: see `mainstay get pv`, and %w"
		return spec, fmt.Errorf(text, t.volume, q.title(t.claim), errRestoreSyntax)
	}
	spec = object.VolumeTaskSpec{Type: object.TaskRebind, Volume: volume.Name, Reason: "a commit requests it"}
	if holder := volumes.BoundClaim(q.r, volume.Name); holder != nil {
		if state.KeyOf(holder) == t.claim {
			return spec, nil
		}
		if _, isNeeded := q.declaration(state.KeyOf(holder)); isNeeded {
			return spec, fmt.Errorf("claim %s has volume %s: remove that claim", state.KeyOf(holder), volume.Name)
		}
	}
	return spec, q.checkVolume(volume, claim)
}

// checkVolume returns why a declared claim cannot get a volume that exists.
func (q *requestChecker) checkVolume(volume *corev1.PersistentVolume, claim *corev1.PersistentVolumeClaim) error {
	switch class, hasClass := provision.ClaimClass(claim); {
	case provision.IsProvisionedVolume(volume) && volumes.IsLost(q.r, volume):
		return fmt.Errorf("the data of volume %s is lost: restore a backup", volume.Name)
	case hasClass && class != provision.VolumeClass(volume):
		const text = "volume %s has the class %q: request that class in the claim"
		return fmt.Errorf(text, volume.Name, provision.VolumeClass(volume))
	}
	return nil
}

func (q *requestChecker) restore(
	t transferTrailer, claim *corev1.PersistentVolumeClaim,
) (spec object.VolumeTaskSpec, err error) {
	if !q.hasBackups() {
		return spec, errors.New("the cluster has no backups: set spec.backups in mainstay.yaml")
	}
	if !q.isLocal(t.claim, claim) {
		return spec, errors.New("only volumes of the provisioner " + provision.LocalVolumes + " can be restored")
	}
	from := &object.RestoreSource{Namespace: t.claim.Namespace, Claim: t.claim.Name, At: t.at, ID: t.id}
	spec = object.VolumeTaskSpec{Type: object.TaskRestore, Reason: "a commit requests it", Restore: from}
	isLatest := t.at == nil && t.id == ""
	if newest, repository := volumes.NewestBackup(q.r, t.claim); isLatest && newest != nil {
		from.Namespace, from.Claim = repository.Namespace, repository.Name
		volumes.PinBackup(q.r, from, newest)
		if from.RollsForward {
			lineage.LimitRestore(from, volumes.LastVolume(q.r, t.claim), newest)
		}
		return spec, nil
	}
	listed := volumes.ListedBackups(q.r, t.claim)
	if t.id != "" || len(listed) == 0 {
		return spec, nil // Only the repository can tell.
	}
	chosen := &listed[0]
	if t.at != nil {
		all, _ := state.Get[*object.Backup](q.r, t.claim)
		chosen = wal.BackupAt(all, t.at, t.at.Time)
	}
	if chosen != nil {
		volumes.PinBackup(q.r, from, chosen)
		return spec, nil
	}
	if len(listed) < object.MaxListedSnapshots {
		oldest := listed[len(listed)-1].Time.UTC().Format(time.RFC3339)
		return spec, fmt.Errorf("the oldest backup of %s is from %s: choose a later time", q.title(t.claim), oldest)
	}
	return spec, nil
}

// isProject reports whether the commit declares a Compose project in a namespace.
func (q *requestChecker) isProject(namespace string) bool {
	return slices.ContainsFunc(q.desired, func(d Desired) bool {
		return d.ComposeKey != nil && d.Object.GetNamespace() == namespace
	})
}

// title names a claim in a message.
func (q *requestChecker) title(key state.Key) string {
	if claim, _ := q.declaration(key); claim != nil && composeview.PartOf(claim) != nil {
		return composeview.Title(claim)
	}
	return "claim " + key.String()
}

// volumesOf lists the declared volumes of a project.
func (q *requestChecker) volumesOf(namespace string) string {
	var names []string
	for i := range q.desired {
		if claim, ok := q.desired[i].Object.(*corev1.PersistentVolumeClaim); ok && claim.Namespace == namespace {
			names = append(names, composeview.VolumeName(claim))
		}
	}
	return cmp.Or(display.FirstFew(names), "none")
}

func (q *requestChecker) hasBackups() bool {
	return slices.ContainsFunc(q.desired, func(d Desired) bool {
		cluster, ok := d.Object.(*object.Cluster)
		return ok && cluster.Spec.Backups != nil
	})
}

// isLocal reports whether a claim has a local volume, or may get one.
func (q *requestChecker) isLocal(key state.Key, declared *corev1.PersistentVolumeClaim) bool {
	if volume := volumes.LastVolume(q.r, key); volume != nil {
		return volumes.IsLocal(volume)
	}
	class, _, ok := volumes.ClassOf(q.r, declared)
	return !ok || provision.Provisioner(class.Provisioner) == provision.LocalVolumes // the commit may add the class
}
