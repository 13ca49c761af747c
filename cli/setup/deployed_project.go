package setup

import (
	"os"
	"path"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/convert"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// deployedProject is a Compose project that the last load has found, and that is not skipped.
type deployedProject struct {
	*project.Draft
	entry   object.ComposeProjectSpec // zero if it has none
	verdict *survey.Verdict
	survey  *survey.Survey
	files   *directory
	lacks   []string // see lackedFiles
}

// imageText says where a service's image comes from.
func (p deployedProject) imageText(s types.ServiceConfig) string {
	if !p.isBuilt(s) {
		return s.Image
	}
	text := "built from " + path.Join(s.Build.Context, s.Build.Dockerfile)
	if buildcontext.IsRemote(s.Build.Context) {
		text = "built from " + WithoutCredentials(s.Build.Context)
	}
	if s.Build.Target != "" {
		text += ", stage " + s.Build.Target
	}
	return text
}

// isLoaded reports whether the objects of a project are known. They say more than its draft.
func (p deployedProject) isLoaded() bool {
	return p.verdict.Objects > 0 && len(p.survey.Rejected) == 0
}

// workloadOf returns the object that runs a service, or nil.
func (p deployedProject) workloadOf(s types.ServiceConfig) object.Object {
	for _, d := range p.survey.Objects {
		if d.ID.Namespace == p.verdict.Namespace && composeview.ContainerOf(d.Object, s.Name) != "" {
			return d.Object
		}
	}
	return nil
}

// isBuilt reports whether a push builds a service's image.
func (p deployedProject) isBuilt(s types.ServiceConfig) bool {
	return convert.IsBuilt(s) && !slices.Contains(p.verdict.UnbuildableImages, s.Image)
}

// isOneOff reports whether a service runs to completion: on a schedule, or before others.
func (p deployedProject) isOneOff(s types.ServiceConfig) bool {
	for _, other := range p.Services {
		if other.DependsOn[s.Name].Condition == types.ServiceConditionCompletedSuccessfully {
			return true
		}
	}
	return p.ServiceSettings(s.Name).Schedule != "" || s.Deploy != nil && s.Deploy.Mode == "replicated-job"
}

// isInFront reports whether a service depends on one with the application's code, as nginx does.
func (p deployedProject) isInFront(s types.ServiceConfig) bool {
	for name := range s.DependsOn {
		if other := p.Services[name]; p.isBuilt(other) && !p.isOneOff(other) {
			return true
		}
	}
	return false
}

// keptData returns the paths in a service's container whose files outlive it.
func (p deployedProject) keptData(s types.ServiceConfig) (paths []string) {
	for _, v := range s.Volumes {
		isFolder := v.Type == types.VolumeTypeBind
		switch {
		case v.ReadOnly, v.Type != types.VolumeTypeVolume && !isFolder:
		case isFolder && composeview.IsSystemPath(v.Source), p.Volumes[v.Source].DriverOpts["type"] == "tmpfs":
		case isFolder && path.IsAbs(v.Source):
			paths = append(paths, v.Target+" (on the host, no backup)")
		case !isFolder || p.isWritable(s, v):
			paths = append(paths, v.Target)
		}
	}
	return paths
}

// isWritable reports whether a relative path is mounted as data, rather than as files of Git.
func (p deployedProject) isWritable(s types.ServiceConfig, v types.ServiceVolumeConfig) bool {
	workload := p.workloadOf(s)
	if workload == nil {
		info, err := os.Stat(p.files.onDisk([]string{v.Source})[0])
		return err != nil || info.IsDir()
	}
	spec, _ := object.PodSpec(workload)
	for c := range podspec.Containers(spec) {
		for _, m := range c.VolumeMounts {
			if m.MountPath == path.Clean(v.Target) && !m.ReadOnly {
				return true
			}
		}
	}
	return false
}

// builderOf returns the service that builds the image of s. That is s itself unless another one does.
func (p deployedProject) builderOf(s types.ServiceConfig) types.ServiceConfig {
	for _, name := range p.ServiceNames() {
		if other := p.Services[name]; s.Build == nil && other.Image == s.Image && p.isBuilt(other) {
			return other
		}
	}
	return s
}
