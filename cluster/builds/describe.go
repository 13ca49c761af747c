package builds

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// Name returns how users know what a Build builds: "image shop/web", or "service shop/web".
func Name(b *object.Build) wording.Ref {
	declared := &object.ImageBuild{ObjectMeta: b.ObjectMeta}
	declared.Name = cmp.Or(b.Spec.ImageBuild, b.Name)
	return NameOfDeclared(declared)
}

// NameOfDeclared is Name for an ImageBuild.
func NameOfDeclared(declared *object.ImageBuild) wording.Ref {
	return wording.Name(declared).As("image")
}

// Describe says how far a Build has come. It never quotes the build's output.
func Describe(b *object.Build) string {
	subject, status := "the build of "+Name(b).String(), &b.Status
	switch {
	case status.Phase == object.BuildFailed:
		return subject + " " + describeFailure(b)
	case status.Phase == object.BuildRunning:
		text := subject + " runs on node " + b.Spec.Node + WhyAgain(b)
		if step := CurrentStep(status.Steps); step != "" {
			text += ": " + step
		}
		return text
	case status.Phase == object.BuildPending:
		return subject + " " + describeWait(b) + WhyAgain(b)
	case status.UnavailableSince != nil:
		return "no ready node has the result of " + subject
	case slices.Contains(b.Spec.Receivers, b.Spec.Node):
		return "the result of " + subject + " is missing on node " + b.Spec.Node + ", which has built it"
	case len(b.Spec.Receivers) > 0:
		return "the result of " + subject + " is on its way to node " + display.FirstFew(b.Spec.Receivers)
	}
	return subject + " has succeeded"
}

func describeWait(b *object.Build) string {
	switch b.Status.Waiting {
	case object.BuildersBusy:
		return "waits for another build to finish"
	case object.NoBuilder:
		const format = "has no builder: it needs a ready %s node that has an upgraded agent, is not short of memory " +
			"or disk, and is allowed by the label %s"
		return fmt.Sprintf(format, b.Spec.Architecture, object.BuilderLabel)
	}
	if AwaitsRegistry(b) {
		return "will be retried, because a registry is unavailable: " + b.Status.Failure.Message
	}
	return "is about to start"
}

func describeFailure(b *object.Build) string {
	failure := b.Status.Failure
	switch {
	case failure == nil:
		return "failed"
	case failure.Interrupted:
		return fmt.Sprintf("was interrupted %d times: %s", b.Status.Interruptions, failure.Message)
	case failure.Place() != "":
		return "failed: " + failure.Place() + ": " + failure.Message
	}
	return "failed: " + failure.Message
}

// WhyAgain returns a remark in parentheses if an attempt is not the first one, and otherwise "".
func WhyAgain(b *object.Build) string {
	switch {
	case b.Spec.Reason == object.BuildCopiesLost:
		return " (again, because no node has a copy any more)"
	case b.Status.Interruptions > 0:
		return " (again, after an interruption)"
	}
	return ""
}

// CurrentStep returns the name of the newest step that is not done, or else of the last one.
func CurrentStep(steps []object.BuildStep) (name string) {
	for _, step := range slices.Backward(steps) {
		if !step.Done {
			return step.Name
		}
		name = cmp.Or(name, step.Name)
	}
	return name
}

// DescribeStep returns a step's name with its state.
func DescribeStep(b *object.Build, step object.BuildStep) string {
	switch {
	case step.Cached:
		return step.Name + " (cached)"
	case step.Done:
		return step.Name
	case b.Status.Phase == object.BuildRunning:
		return step.Name + " (running)"
	}
	return step.Name + " (not finished)"
}

// FailingReceivers returns the receivers of a Build that have failed to copy its image.
func FailingReceivers(r state.Reader, b *object.Build) (nodes []*corev1.Node) {
	for _, name := range b.Spec.Receivers {
		node, ok := state.Get[*corev1.Node](r, state.Key{Name: name})
		if ok && object.FailsToPull(node, []string{b.Spec.Image}) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// HasOutput reports whether a Build holds text that its steps have printed.
func HasOutput(b *object.Build) bool { return b.Status.Failure != nil && b.Status.Failure.Output != "" }

// OutputLines returns the end of a failed build's output, or nil if there is none or it is hidden.
func OutputLines(b *object.Build) []string {
	if !HasOutput(b) {
		return nil
	}
	return strings.Split(strings.TrimRight(b.Status.Failure.Output, "\n"), "\n")
}

// LogsCommand returns the command that prints a build's whole output.
func LogsCommand(b *object.Build) string {
	return "mainstay logs build/" + b.Name + " -n " + b.Namespace
}

// WaitsFor begins the message of a workload that a build holds back. The build's name follows.
const WaitsFor = "waits for the build of "
