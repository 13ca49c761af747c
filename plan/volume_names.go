package plan

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// A Docker volume's name identifies its data, whichever Compose project uses it. So a new claim gets the volume that
// had this name last, as if the commit had a RenameVolume line.

// dockerNameAnnotation of a volume is the name that its claim had in Docker's terms when it was removed.
const dockerNameAnnotation = "mainstay.dev/docker-volume"

// recordDockerNames lets the volumes of deleted claims remember their names, which are deleted with the Namespace.
func (p *Plan) recordDockerNames(tx *state.Txn) {
	for i := range p.Changes {
		claim, ok := p.Changes[i].Before.(*corev1.PersistentVolumeClaim)
		if !ok || p.Changes[i].Action != Delete {
			continue
		}
		volume, name := volumes.BoundVolume(tx, claim), tables.DockerVolumeOf(tx, state.KeyOf(claim)).Name
		if volume != nil && volume.Annotations[dockerNameAnnotation] != name {
			tx.Update(object.WithAnnotation(volume, dockerNameAnnotation, name))
		}
	}
}

// requestNamedVolumes adds a rename for each new claim whose Docker volume another claim has had.
func (p *Plan) requestNamedVolumes(q *requestChecker) (problems []object.Problem) {
	var byName map[string][]*corev1.PersistentVolume
	for i := range p.Changes {
		c := &p.Changes[i]
		claim, isClaim := c.After.(*corev1.PersistentVolumeClaim)
		if !isClaim || c.Before != nil || claim.Labels[dockeropts.ComposeVolumeLabel] == "" ||
			slices.Contains(q.named, c.Key.String()) {
			continue
		}
		if byName == nil {
			byName = volumesByDockerName(q.r)
		}
		from, ok := q.predecessor(c.Key, byName)
		if !ok {
			continue
		}
		q.named = append(q.named, from.String())
		request := transferRequest{transferTrailer: transferTrailer{claim: c.Key, from: from}}
		var err error
		request.spec, err = q.rename(request.transferTrailer, claim)
		if err != nil {
			const text = "%s cannot get the data of %s, which had its name: %s; " +
				"to start empty, give it another name, or commit the line %q"
			line := p.Scope(q.r).Line(DeleteVolume, from)
			problems = append(problems, object.Problem{
				Path:    c.desired.Path,
				Line:    c.desired.Line,
				Code:    object.CodeConflict,
				Message: fmt.Sprintf(text, q.title(c.Key), from, err, line),
			})
			continue
		}
		request.spec.Claim = c.Key.Name
		p.transfers = append(p.transfers, request)
	}
	return problems
}

// volumesByDockerName returns the volumes that stand for Docker volumes, or did so.
func volumesByDockerName(r state.Reader) map[string][]*corev1.PersistentVolume {
	byName := map[string][]*corev1.PersistentVolume{}
	for volume := range state.List[*corev1.PersistentVolume](r, "") {
		if volume.Spec.ClaimRef == nil {
			continue
		}
		name := volume.Annotations[dockerNameAnnotation]
		if volumes.IsDeclared(r, claimOfVolume(volume)) {
			docker := tables.DockerVolumeOf(r, claimOfVolume(volume))
			if docker.External && volume.Annotations[provision.ProvisionedAnnotation] != "true" {
				continue // Its project still waits for somebody to create it.
			}
			name = docker.Name
		}
		if name != "" && volumes.LastVolume(r, claimOfVolume(volume)) == volume {
			byName[name] = append(byName[name], volume)
		}
	}
	return byName
}

func claimOfVolume(volume *corev1.PersistentVolume) state.Key {
	return state.Key{Namespace: volume.Spec.ClaimRef.Namespace, Name: volume.Spec.ClaimRef.Name}
}

// predecessor returns the claim that had the Docker volume of a new claim last. ok is false if there is no other.
func (q *requestChecker) predecessor(
	claim state.Key, byName map[string][]*corev1.PersistentVolume,
) (from state.Key, ok bool) {
	project := q.namespace(claim.Namespace)
	dockerVolumes, _ := dockeropts.DockerVolumesRecord.Get(project) // validated
	wanted, node := dockerVolumes[claim.Name], project.Annotations[dockeropts.ProjectNodeAnnotation]
	isOnNode := wanted.External || project.Annotations[dockeropts.AdoptAnnotation] == "true"
	var last *corev1.PersistentVolume
	for _, volume := range byName[wanted.Name] {
		key := claimOfVolume(volume)
		_, isNeeded := q.declaration(key)
		// Each node has its own Docker volumes. Only a rename may also move one.
		isElsewhere := node != "" && node != provision.VolumeNode(volume) && (isOnNode || !volumes.IsDeclared(q.r, key))
		isFree := key == claim || !isNeeded && !isElsewhere && !slices.Contains(q.named, key.String())
		if isFree && volumes.UsedLater(volume, last) {
			last = volume
		}
	}
	if last == nil {
		return from, false
	}
	return claimOfVolume(last), claimOfVolume(last) != claim
}

// namespace returns a declared Namespace, or an empty one.
func (q *requestChecker) namespace(name string) *corev1.Namespace {
	for i := range q.desired {
		if namespace, ok := q.desired[i].Object.(*corev1.Namespace); ok && namespace.Name == name {
			return namespace
		}
	}
	return &corev1.Namespace{}
}
