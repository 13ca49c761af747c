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
		if !strings.HasPrefix(b.Spec.Commit, prefix) || b.Spec.Reason == object.BuildAdopted {
			continue
		}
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
		all = append(all, item)
	}
	return all
}
