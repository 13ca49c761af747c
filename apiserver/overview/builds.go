package overview

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Build is a Build that a commit has started.
type Build struct {
	health.Ref
	Title   string            `json:"title"` // such as "service shop/web"
	Phase   object.BuildPhase `json:"phase"`
	Text    string            `json:"text"`
	Steps   []string          `json:"steps,omitempty"`
	Output  string            `json:"output,omitempty"`  // the end of it, after a failure
	Command string            `json:"command,omitempty"` // prints the whole output
}

// buildsOf returns the Builds of the commit whose hash starts with prefix.
func buildsOf(o *Objects, prefix string) (all []Build) {
	for b := range list[*object.Build](o, "") {
		if strings.HasPrefix(b.Spec.Commit, prefix) && b.Spec.Reason != object.BuildAdopted {
			all = append(all, buildOf(b))
		}
	}
	return all
}

func buildOf(b *object.Build) Build {
	item := Build{
		Ref:    health.RefOf(b),
		Title:  builds.Name(b).String(),
		Phase:  b.Status.Phase,
		Text:   builds.Describe(b),
		Output: strings.Join(builds.OutputLines(b), "\n"),
	}
	for _, step := range b.Status.Steps {
		item.Steps = append(item.Steps, builds.DescribeStep(b, step))
	}
	if b.Spec.Node != "" {
		item.Command = builds.LogsCommand(b)
	}
	return item
}

// BuildPage is the view of one Build. Its log is a request of its own.
type BuildPage struct {
	Build  *Build `json:"build,omitempty"` // nil if it is hidden or does not exist
	Commit string `json:"commit,omitempty"`
}

// BuildPage returns the view of a Build.
func (v *Viewer) BuildPage(namespace, name string) BuildPage {
	b, ok := get[*object.Build](v.Objects, namespace, name)
	if !ok {
		return BuildPage{}
	}
	return BuildPage{Build: new(buildOf(b)), Commit: object.ShortHash(b.Spec.Commit)}
}
