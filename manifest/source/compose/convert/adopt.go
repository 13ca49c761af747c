package convert

import (
	"cmp"
	"path"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// adoptVolume records the Docker volume that Compose would use for a claim. name is a key of the project's volumes.
// The node finds the data of an anonymous volume or a relative path through the service's old container.
func (m *mounter) adoptVolume(claim, name string) dockeropts.DockerVolume {
	declared := m.project.Volumes[name]
	volume := dockeropts.DockerVolume{Name: cmp.Or(declared.Name, m.project.Name+"_"+name)}
	volume.External = bool(declared.External)
	if volume.External {
		volume.Name = cmp.Or(declared.Name, name)
		m.needSingleNode(project.Key{"volumes", name, "external"})
	}
	m.dockerVolumes = withEntry(m.dockerVolumes, claim, volume)
	m.exportVolume(claim, volume)
	m.use(volumeResource, volume.Name, project.Key{"volumes", name, "name"}).isExternal = volume.External
	return volume
}

// recordDockerVolumes tells the nodes what adoptVolume has found.
func (m *mounter) recordDockerVolumes() {
	if len(m.dockerVolumes) > 0 {
		text := dockeropts.DockerVolumesRecord.Encode(m.dockerVolumes)
		m.annotateNamespace(dockeropts.DockerVolumesAnnotation, text, project.Key{"volumes"})
	}
}

// directoryPath returns the host path for a path of the repository that has data. ok is false if the project names no
// directory.
func (m *mounter) directoryPath(source string) (hostPath string, ok bool) {
	directory := m.project.Settings().Directory
	return path.Join(directory, m.git.displayPath(source)), directory != ""
}

// requireDirectory refuses a path that Git does not have, if a project adopts its data and does not say where it is.
func (m *mounter) requireDirectory(key project.Key, source string) {
	if settings := m.project.Settings(); settings.Directory == "" && settings.Adopt {
		const text = "Git does not have %s, so its data is in the directory where Compose ran: " +
			"add that directory, such as `x-mainstay: {adopt: true, directory: /srv/%s}`"
		m.refuse(object.CodeMissingField, key, text, path.Clean(m.git.displayPath(source)), m.project.Name)
	}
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
