// Package compose has what the services of a Compose project need of their node, beyond the options of their
// containers: names, Docker's networks, and guards against a second writer. Start at Features.
package compose

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Runtime is what the features need of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.Namer
	Pods(ctx context.Context) ([]runtime.Pod, error)
}

// Features returns one feature for each subject. foreign may be nil.
func Features(node *hook.Node, rt Runtime, foreign ForeignContainers) []hook.Feature {
	return []hook.Feature{
		newContainerNamer(node, rt).feature(),
		networks{node}.feature(),
		runsTwiceFeature(node, rt, foreign),
		{Steps: hook.Steps{BeforeCreate: hostPaths{node}.checkReleased}},
		{PodStatus: []hook.PodStatus{
			{Condition: podspec.ExposedPortCondition, Add: addExposedPort},
			{Condition: dockeropts.VolumePathsCondition, IsVerbatim: true, Add: addVolumePaths},
		}},
	}
}
