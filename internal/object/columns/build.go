package columns

import (
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func imageBuildRow(r *row, b *object.ImageBuild) {
	resolved := b.Spec.Resolved
	r.name()
	r.text("Image", "The name by which containers use it.", b.Spec.Image)
	r.text("Context", "The directory or repository that it is built from.", display.OneLine(b.Spec.Context))
	r.text("Hash", "The hash of its inputs, which is the tag of the built image.", resolved.Hash)
	r.age()
	r.integer("Files", "How many files the build gets.", int64(resolved.Context.Files)).wide()
	r.text("Size", "The size of these files.", sizeCell(resolved.Context.Bytes)).wide()
}

func buildRow(r *row, b *object.Build) {
	r.name()
	r.text("Image", "The ImageBuild that declared it.", orNone(b.Spec.ImageBuild))
	r.text("Arch", "The architecture that it is built for.", b.Spec.Architecture)
	r.text("Phase", "Pending, Running, Succeeded or Failed.", string(b.Status.Phase))
	r.text("Node", "The node that builds it.", orNone(b.Spec.Node))
	r.text("Commit", "The commit that it is built from.", orNone(b.Spec.Commit[:min(len(b.Spec.Commit), 7)]))
	r.text("Reason", "Why it was built.", string(b.Spec.Reason))
	r.age()
}
