// Package dockeropts reads and writes the annotations with options of Docker and Compose that Kubernetes has no fields
// for. Start at PodOptions and ContainerOptions.
package dockeropts

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// MountOptions are the Docker options of one volumeMount.
type MountOptions struct {
	// Fill copies the image's files at the mount's path into the volume, if that is empty.
	Fill bool `json:"fill,omitempty"`
	// Relabel lets the engine change the SELinux label of the files: z to share them, Z for this Pod alone.
	Relabel string `json:"relabel,omitempty"`
	// Share makes the engine mount a file system instead. The volumeMount's file holds the mount options.
	Share *Share `json:"share,omitempty"`
	// MustExist makes a missing hostPath, or a claim's missing subPath, an error. It is not created.
	MustExist bool `json:"mustExist,omitempty"`

	// The rest applies to a hostPath.
	Propagation string `json:"propagation,omitempty"` // one of Propagations
	Recursive   string `json:"recursive,omitempty"`   // one of RecursiveModes
}

// FilesPath is where a projected volume has a mounted file or folder. As a subPath, it has no links to ..data.
const FilesPath = "content"

// Folder is a directory of a claim or a hostPath that has data beside the files of Git. If it belongs to root, a
// container that may write to it gets it for its user.
type Folder struct {
	// Files names a projected volume. What that has at FilesPath is copied into the directory, and what an earlier Pod
	// has copied there is updated or deleted.
	Files string `json:"files,omitempty"`
	// Except lists the files that are never copied, relative to the directory.
	Except []string `json:"except,omitempty"`
}

// Replaces reports whether a copy takes the place of a volumeMount. at is the folder's mountPath. Such mounts show the
// files, read-only, on an agent that does not know folders.
func (f Folder) Replaces(at string, m *corev1.VolumeMount) bool {
	name, isInside := strings.CutPrefix(m.MountPath, at+"/")
	return isInside && m.Name == f.Files && m.SubPath == path.Join(FilesPath, name) && !slices.Contains(f.Except, name)
}

// OwnMounts returns the volumeMounts of a container that none of its folders replaces.
func (o ContainerOptions) OwnMounts(c *corev1.Container) []corev1.VolumeMount {
	mounts := slices.Clone(c.VolumeMounts)
	for at, folder := range o.Folders {
		mounts = slices.DeleteFunc(mounts, func(m corev1.VolumeMount) bool { return folder.Replaces(at, &m) })
	}
	return mounts
}

// Share is a file system that the engine's local volume driver mounts.
type Share struct {
	Type    string `json:"type"` // one of ShareTypes
	Device  string `json:"device"`
	SubPath string `json:"subPath,omitempty"`
}

// The values of MountOptions, in Docker's words. No share type gives access to the node's files.
var (
	Propagations   = []string{"private", "rprivate", "shared", "rshared", "slave", "rslave"}
	RecursiveModes = []string{"enabled", "disabled", "writable", "readonly"}
	ShareTypes     = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "tmpfs"}
)

// FileOptions are the Docker options of a projected volume. The files of a volume that has options, even empty ones,
// are written once for each Pod and never updated. Paths are relative to the volume.
type FileOptions struct {
	UID int32 `json:"uid,omitempty"` // the owner of all files
	GID int32 `json:"gid,omitempty"`
	// Links maps the paths of symbolic links to their targets.
	Links map[string]string `json:"links,omitempty"`
	// Joined maps the path of a file that is too large for a ConfigMap to the paths of its parts.
	Joined map[string][]string `json:"joined,omitempty"`
}

// Annotations of a PersistentVolumeClaim that decide how its local volume is created.
const (
	// SizeAnnotation is OpenSize if the requested size is not enforced.
	SizeAnnotation = "mainstay.dev/size"
	// RootModeAnnotation is the octal mode of the volume's root directory. The default is 0777.
	RootModeAnnotation = "mainstay.dev/root-mode"
)

// The attributes of a local volume that these annotations set.
const (
	SizeAttribute     = "size"
	OpenSize          = "open"
	RootModeAttribute = "rootMode"
)

// Labels of the objects of a Compose project's top-level volumes, secrets and configs.
const (
	ComposeVolumeLabel = "compose.mainstay.dev/volume"
	ComposeSecretLabel = "compose.mainstay.dev/secret"
	ComposeConfigLabel = "compose.mainstay.dev/config"
)

// Annotations that say what an object stands for in its Compose project.
const (
	// ComposeSourceAnnotation of a claim lists its directories relative to the project, such as "./data/a, ./data/b".
	// For an anonymous volume, it is the path in the container.
	ComposeSourceAnnotation = "compose.mainstay.dev/source"
	// ComposeFilesAnnotation of a ConfigMap or Secret holds its FilesRecord.
	ComposeFilesAnnotation = "compose.mainstay.dev/files"
)

// ComposeDirectoryPrefix begins the name of each Pod's volume that has the data of a relative path.
const ComposeDirectoryPrefix = "dir--"

// FilesRecord has the path of the file that each key of a ConfigMap or Secret holds, relative to its Compose project.
var FilesRecord = &record.Annotation[map[string]string]{Key: ComposeFilesAnnotation}
