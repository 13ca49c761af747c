package resolve

import (
	"crypto/sha256"
	"fmt"
	"hash"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// repeatSyncHooks makes the hooks of an Argo CD application run again whenever its other objects change, as they do at
// each sync. The hooks of a chart have the checksum of their release instead.
func repeatSyncHooks(all []decode.Located) {
	sums := map[source.ID]hash.Hash{}
	for _, d := range all {
		if isSyncHook(d) {
			sums[d.Application.ID] = sha256.New()
		}
	}
	if len(sums) == 0 {
		return
	}
	for _, d := range all {
		if d.Application != nil && sums[d.Application.ID] != nil && !isSyncHook(d) && d.Release == "" {
			fmt.Fprint(sums[d.Application.ID], publicContent(d))
		}
	}
	for i, d := range all {
		if isSyncHook(d) {
			sum := sums[d.Application.ID]
			checksum := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(sum.Sum(nil), d.Application.Releases)))
			all[i].Declaration = d.WithPodAnnotation(release.ChecksumAnnotation, checksum)
		}
	}
}

func isSyncHook(d decode.Located) bool {
	job, isJob := d.Object.(*batchv1.Job)
	if !isJob || d.Release != "" || d.Application == nil || d.Application.Kind != object.ArgoApplicationKind {
		return false
	}
	return job.Annotations[object.ArgoHook] != "" || job.Annotations[object.HelmHook] != ""
}

// publicContent returns what an object has with and without the keys, and what may be guessed from a checksum.
func publicContent(d decode.Located) string {
	if len(d.Encrypted) > 0 || d.ID.Kind == "Secret" {
		return fmt.Sprint(d.ID, d.Encrypted)
	}
	return string(d.Declared)
}
