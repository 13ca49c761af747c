package convert

import (
	"cmp"
	"encoding/json"
	"path"
	"path/filepath"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// adoptVolume records the Docker volume that Compose would use for a claim. name is a key of the project's volumes. It
// is "" for an anonymous volume or a relative path, whose data the node finds through the service's old container.
func (c *converter) adoptVolume(claim *metav1.ObjectMeta, name string) {
	if name == "" {
		return
	}
	declared := c.project.Volumes[name]
	volume := object.DockerVolume{Name: cmp.Or(declared.Name, c.project.Name+"_"+name)}
	if volume.External = bool(declared.External); volume.External {
		volume.Name = cmp.Or(declared.Name, name)
		c.needSingleNode(project.Key{"volumes", name, "external"})
	}
	if c.dockerVolumes == nil {
		c.dockerVolumes = map[string]object.DockerVolume{}
	}
	c.dockerVolumes[claim.Name] = volume
}

// directoryPath returns the host path for a path of the repository that Git does not have. ok is false if the project
// names no directory.
func (c *converter) directoryPath(key project.Key, source string) (hostPath string, ok bool) {
	settings := c.project.Settings()
	relative, _ := filepath.Rel(path.Join("/", c.project.Dir), path.Join("/", source)) // both are absolute
	if settings.Directory == "" && settings.Adopt {
		const text = "Git does not have %s, so its data is in the directory where Compose ran: " +
			"add that directory, such as `x-mainstay: {adopt: true, directory: /srv/%s}`"
		c.refuse(object.CodeMissingField, key, text, filepath.ToSlash(relative), c.project.Name)
	}
	return path.Join(settings.Directory, filepath.ToSlash(relative)), settings.Directory != ""
}

// addTakeover tells the nodes which containers and volumes of Compose belong to the project.
func (c *converter) addTakeover() {
	for _, s := range c.services {
		s.pod.options.Project = c.project.Name
	}
	settings := c.project.Settings()
	if settings.Adopt {
		c.annotateNamespace(object.AdoptAnnotation, "true", project.Key{project.ExtensionKey, "adopt"})
		c.needSingleNode(project.Key{project.ExtensionKey, "adopt"})
	}
	if len(c.dockerVolumes) > 0 {
		text, _ := json.Marshal(c.dockerVolumes) // strings and booleans
		c.annotateNamespace(object.DockerVolumesAnnotation, string(text), project.Key{"volumes"})
	}
	if settings.Directory != "" && !path.IsAbs(settings.Directory) {
		c.refuse(object.CodeInvalidValue, project.Key{project.ExtensionKey, "directory"},
			"must be an absolute path on the node, such as /srv/%s", c.project.Name)
	}
}
