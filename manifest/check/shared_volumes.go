package check

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// storageUse is a claim that stands for a Docker volume or a directory.
type storageUse struct {
	claim     decode.Located
	name      string // of the volume, or the directory's path in the repository
	isAdopted bool   // the claim uses the volume that is on the node
	isOutside bool   // the directory is not in its project's
}

// checkSharedVolumes reports storage that Compose would share between projects. A claim belongs to one namespace, so
// each project would silently get data of its own.
func checkSharedVolumes(c *manifest.Compilation) {
	volumes, directories := storageUses(c)
	for i := 1; i < len(volumes); i++ {
		a, b := volumes[i-1], volumes[i]
		if a.name == b.name && a.claim.ID.Namespace != b.claim.ID.Namespace && !(a.isAdopted && b.isAdopted) {
			addSharing(c, b, a, "mark the volume external in all projects but one, and give them the same "+
				"x-mainstay.node")
		}
	}
	for _, a := range directories {
		if !a.isOutside {
			continue
		}
		overlaps := func(b storageUse) bool {
			own, other := a.claim.ID.Namespace, b.claim.ID.Namespace
			return own != other && (!b.isOutside || other < own) && // each pair only once
				(strings.HasPrefix(a.name+"/", b.name+"/") || strings.HasPrefix(b.name, a.name+"/"))
		}
		if i := slices.IndexFunc(directories, overlaps); i >= 0 {
			addSharing(c, a, directories[i], "mount one absolute path in both, or add :ro if Git has its files")
		}
	}
}

func addSharing(c *manifest.Compilation, use, other storageUse, remedy string) {
	const text = "the project %s uses %s too: %s"
	c.Reject(use.claim.ProblemAt(object.CodeConflict, use.claim.Pos, "", text,
		other.claim.ID.Namespace, display.Printable(other.name), remedy))
}

// storageUses returns the claims of Compose projects, sorted by what they stand for.
func storageUses(c *manifest.Compilation) (volumes, directories []storageUse) {
	for _, d := range c.All {
		switch o := d.Object.(type) {
		case *corev1.Namespace:
			byClaim, _ := dockeropts.DockerVolumesRecord.Get(o) // it has been validated
			for _, name := range slices.Sorted(maps.Keys(byClaim)) {
				id := decode.Identity{Kind: "PersistentVolumeClaim", Namespace: o.Name, Name: name}
				if claim, ok := c.ByID[id]; ok {
					isAdopted := byClaim[name].External || o.Annotations[dockeropts.AdoptAnnotation] == "true"
					volumes = append(volumes, storageUse{claim: claim, name: byClaim[name].Name, isAdopted: isAdopted})
				}
			}
		case *corev1.PersistentVolumeClaim:
			paths := o.Annotations[dockeropts.ComposeSourceAnnotation]
			if !strings.HasPrefix(paths, ".") || d.File == nil || d.File.Renderer == nil {
				continue
			}
			for relative := range strings.SplitSeq(paths, ", ") {
				name := path.Join(path.Dir(d.File.Renderer.Root()), relative)
				isOutside := strings.HasPrefix(relative, "..")
				directories = append(directories, storageUse{claim: d, name: name, isOutside: isOutside})
			}
		}
	}
	compare := func(a, b storageUse) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.claim.ID.Namespace, b.claim.ID.Namespace))
	}
	slices.SortFunc(volumes, compare)
	slices.SortFunc(directories, compare)
	return volumes, directories
}
