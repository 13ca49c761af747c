package convert

import (
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// dockerVolumeID identifies a Docker volume. Each node has its own.
type dockerVolumeID struct{ node, name string }

// exportVolume tells the other projects that this one has a Docker volume, or needs it.
func (m *mounter) exportVolume(claim string, volume dockeropts.DockerVolume) {
	id := dockerVolumeID{m.project.Settings().Node, volume.Name}
	if volume.External {
		m.exports.externalVolumes = append(m.exports.externalVolumes, id)
		return
	}
	if m.exports.volumes == nil {
		m.exports.volumes = map[dockerVolumeID]string{}
	}
	m.exports.volumes[id] = claim
}

// connectVolumes gives each external volume that one other project declares that project's claim.
func connectVolumes(all []Exports, imports []Imports) {
	owners := map[dockerVolumeID][]int{}
	for i, e := range all {
		for id := range e.volumes {
			owners[id] = append(owners[id], i)
		}
	}
	for i, e := range all {
		for _, id := range e.externalVolumes {
			if len(owners[id]) != 1 || owners[id][0] == i {
				continue
			}
			owner := owners[id][0]
			lender := all[owner].namespace + "/" + all[owner].volumes[id]
			imports[i].Lenders = withEntry(imports[i].Lenders, id.name, lender)
			imports[owner].Lent = lists.AppendNew(imports[owner].Lent, id.name)
		}
	}
}

// addBorrowingClaim adds the claim for an external volume that another project has. Its own volume stays unused.
func (m *mounter) addBorrowingClaim(key project.Key, name, lender string) *mount {
	if settings := m.project.Volumes[key[1]].Extensions[project.ExtensionKey]; settings != nil {
		m.note(object.CodeNoEffect, key.Child(project.ExtensionKey), "has no effect: set it for volume %s", lender)
	}
	claim, _ := m.addClaim(key, name+dockeropts.BorrowerSuffix)
	claim.Labels[dockeropts.ComposeVolumeLabel] = labelValue(key[1])
	claim.Annotations[dockeropts.LenderAnnotation], claim.Annotations[object.BackupAnnotation] = lender, "false"
	return &mount{volume: claimVolume(name, claim.Name)}
}
