package convert

import (
	"cmp"
	"encoding/json"
	"path"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// adoptVolume records the Docker volume that Compose would use for a claim. name is a key of the project's volumes. It
// is "" for an anonymous volume or a relative path, whose data the node finds through the service's old container.
func (m *mounter) adoptVolume(claim, name string) {
	if name == "" {
		return
	}
	declared := m.project.Volumes[name]
	volume := dockeropts.DockerVolume{Name: cmp.Or(declared.Name, m.project.Name+"_"+name)}
	volume.External = bool(declared.External)
	if volume.External {
		volume.Name = cmp.Or(declared.Name, name)
		m.needSingleNode(project.Key{"volumes", name, "external"})
	}
	m.dockerVolumes = withEntry(m.dockerVolumes, claim, volume)
}

// recordDockerVolumes tells the nodes what adoptVolume has found.
func (m *mounter) recordDockerVolumes() {
	if len(m.dockerVolumes) > 0 {
		text, _ := json.Marshal(m.dockerVolumes) // strings and booleans
		m.annotateNamespace(dockeropts.DockerVolumesAnnotation, string(text), project.Key{"volumes"})
	}
}

// directoryPath returns the host path for a path of the repository that Git does not have. ok is false if the project
// names no directory.
func (m *mounter) directoryPath(key project.Key, source string) (hostPath string, ok bool) {
	settings := m.project.Settings()
	relative := path.Clean(m.git.displayPath(source))
	if settings.Directory == "" && settings.Adopt {
		const text = "Git does not have %s, so its data is in the directory where Compose ran: " +
			"add that directory, such as `x-mainstay: {adopt: true, directory: /srv/%s}`"
		m.refuse(object.CodeMissingField, key, text, relative, m.project.Name)
	}
	return path.Join(settings.Directory, relative), settings.Directory != ""
}

// addTakeover tells the nodes which containers of Compose belong to the project, and whether to adopt their volumes.
func (c *converter) addTakeover() {
	for _, s := range c.all {
		s.pod.options.Project = c.project.Name
	}
	settings := c.project.Settings()
	if settings.Adopt {
		c.annotateNamespace(dockeropts.AdoptAnnotation, "true", project.Key{project.ExtensionKey, "adopt"})
		c.needSingleNode(project.Key{project.ExtensionKey, "adopt"})
	}
	if settings.Directory != "" && !path.IsAbs(settings.Directory) {
		c.refuse(object.CodeInvalidValue, project.Key{project.ExtensionKey, "directory"},
			"must be an absolute path on the node, such as /srv/%s", c.project.Name)
	}
}
