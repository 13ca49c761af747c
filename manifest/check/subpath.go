package check

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// volumeFiles are the files of a volume that is projected from ConfigMaps, Secrets or the downward API.
type volumeFiles struct {
	paths         []string
	renamed       map[string]string // maps each key listed in items to its path
	sources       []string          // the volume's sources, as messages name them
	hasSecretKeys bool              // some paths are keys of a Secret
	isIncomplete  bool              // an object is not declared, so there may be more files
}

// subPathNotes returns a note for each subPath that names no file of its volume. The container gets an empty directory
// instead, as in Kubernetes.
func subPathNotes(c *manifest.Compilation) []object.Problem {
	var found manifest.NoteGroups
	for _, d := range c.All {
		spec, specPath := object.PodSpec(d.Object)
		if spec == nil {
			continue
		}
		check := func(list string, containers []corev1.Container) {
			for i := range containers {
				for j, m := range containers[i].VolumeMounts {
					if message := missingSubPath(c, d.ID.Namespace, spec, m); message != "" {
						found.AddField(object.CodeSuspiciousValue, d,
							fmt.Sprintf("%s.%s[%d].volumeMounts[%d].subPath", specPath, list, i, j), message)
					}
				}
			}
		}
		check("initContainers", spec.InitContainers)
		check("containers", spec.Containers)
	}
	return found.Notes()
}

// missingSubPath returns the note on a mount whose subPath is not in its volume, or "".
func missingSubPath(c *manifest.Compilation, namespace string, spec *corev1.PodSpec, m corev1.VolumeMount) string {
	sub := path.Clean(m.SubPath)
	if sub == "." || strings.HasPrefix(sub, "..") { // ..data is a link to the directory with all files
		return ""
	}
	i := slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
	if i < 0 {
		return ""
	}
	files := volumeFiles{renamed: map[string]string{}}
	for _, source := range projections(&spec.Volumes[i]) {
		files.add(c, namespace, source)
	}
	matches := func(file string) bool { return file == sub || strings.HasPrefix(file, sub+"/") }
	if len(files.sources) == 0 || files.isIncomplete || slices.ContainsFunc(files.paths, matches) {
		return ""
	}
	const text = "the volume of %s has no file %q, so the container gets an empty directory: %s"
	from := display.Shorten(strings.Join(slices.Compact(files.sources), " and "))
	return fmt.Sprintf(text, from, display.Shorten(sub), files.advice(sub, path.Base(m.MountPath)))
}

// projections returns the sources of a volume as if it were a projected volume.
func projections(v *corev1.Volume) []corev1.VolumeProjection {
	switch {
	case v.Projected != nil:
		return v.Projected.Sources
	case v.ConfigMap != nil:
		source := &corev1.ConfigMapProjection{Items: v.ConfigMap.Items}
		source.Name = v.ConfigMap.Name
		return []corev1.VolumeProjection{{ConfigMap: source}}
	case v.Secret != nil:
		source := &corev1.SecretProjection{Items: v.Secret.Items}
		source.Name = v.Secret.SecretName
		return []corev1.VolumeProjection{{Secret: source}}
	case v.DownwardAPI != nil:
		return []corev1.VolumeProjection{{DownwardAPI: &corev1.DownwardAPIProjection{Items: v.DownwardAPI.Items}}}
	}
	return nil
}

func (f *volumeFiles) add(c *manifest.Compilation, namespace string, s corev1.VolumeProjection) {
	switch {
	case s.ConfigMap != nil:
		f.addObject(c, decode.Identity{Kind: "ConfigMap", Namespace: namespace, Name: s.ConfigMap.Name},
			s.ConfigMap.Items)
	case s.Secret != nil:
		f.addObject(c, manifest.SecretID(namespace, s.Secret.Name), s.Secret.Items)
	case s.ServiceAccountToken != nil:
		f.sources = append(f.sources, "a token")
		f.paths = append(f.paths, path.Clean(s.ServiceAccountToken.Path))
	case s.DownwardAPI != nil:
		f.sources = append(f.sources, "the Pod's fields")
		for _, item := range s.DownwardAPI.Items {
			f.paths = append(f.paths, path.Clean(item.Path))
		}
	}
}

func (f *volumeFiles) addObject(c *manifest.Compilation, id decode.Identity, items []corev1.KeyToPath) {
	f.sources = append(f.sources, id.Kind+" "+id.String())
	for _, item := range items {
		f.paths = append(f.paths, path.Clean(item.Path))
		f.renamed[item.Key] = item.Path
	}
	if len(items) > 0 {
		return
	}
	d, declared := c.ByID[id]
	if !declared {
		f.isIncomplete = true
		return
	}
	switch o := d.Object.(type) {
	case *corev1.ConfigMap:
		f.paths = slices.AppendSeq(slices.AppendSeq(f.paths, maps.Keys(o.Data)), maps.Keys(o.BinaryData))
	case *corev1.Secret:
		f.paths = slices.AppendSeq(f.paths, maps.Keys(o.Data))
		f.hasSecretKeys = true
	}
}

// advice suggests a correction for a subPath. mounted is the name of the file in the container. A Secret's key is
// named only if it resembles sub or mounted, because a pasted password may have become a key.
func (f *volumeFiles) advice(sub, mounted string) string {
	const limit = 200 // the maximum number of files to compare
	slices.Sort(f.paths)
	paths := f.paths[:min(len(f.paths), limit)]
	suggestion := cmp.Or(f.renamed[sub], display.Closest(sub, paths), display.Closest(path.Base(sub), paths))
	switch {
	case suggestion != "":
	case slices.Contains(f.paths, mounted):
		suggestion = mounted
	case len(f.renamed) > 0:
		return "use a path from the volume's items, or add an item"
	case len(paths) == 1 && !f.hasSecretKeys:
		suggestion = paths[0]
	default:
		return "use an existing key, or add this key"
	}
	return fmt.Sprintf("did you mean %q?", display.Shorten(suggestion))
}
