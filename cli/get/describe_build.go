package get

import (
	"cmp"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func describeBuild(b *object.Build, now time.Time) string {
	var s describeWriter
	s.row("Name", "%s", b.Name)
	s.row("Namespace", "%s", b.Namespace)
	s.row("Image", "%s", b.Spec.Image)
	s.row("Architecture", "%s", b.Spec.Architecture)
	s.row("Phase", "%s", b.Status.Phase)
	s.row("Message", "%s", builds.Describe(b))
	s.row("Reason", "%s", b.Spec.Reason)
	s.row("Commit", "%s", cmp.Or(display.ShortCommit(b.Spec.Commit), "unknown"))
	if b.Spec.Node != "" {
		s.row("Builder", "%s (attempt %d)", b.Spec.Node, b.Spec.Attempt)
	}
	s.timeRow("Started", b.Status.StartedAt, now)
	s.timeRow("Finished", b.Status.FinishedAt, now)
	if b.Status.Digest != "" {
		s.row("Digest", "%s", b.Status.Digest)
	}
	if len(b.Spec.Keepers) > 0 {
		s.row("Kept On", "%s", strings.Join(b.Spec.Keepers, ", "))
	}
	if at := b.Spec.RetiredAt; at != nil {
		s.timeRow("Retired", builds.Timestamp(at.Time), now)
	}
	var steps []string
	for _, step := range b.Status.Steps {
		steps = append(steps, builds.DescribeStep(b, step))
	}
	s.lines("Steps", steps)
	s.lines("End of Output", builds.OutputLines(b))
	if b.Spec.Node != "" {
		s.row("Whole Output", "%s", builds.LogsCommand(b))
	}
	return s.String()
}
