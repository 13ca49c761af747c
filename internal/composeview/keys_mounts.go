package composeview

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// readMounts reads volumes, secrets, configs and tmpfs. Each entry of the first three has a key of its own, such as
// volumes[/data], because the list may be long.
func (r reader) readMounts(template *corev1.PodTemplateSpec, c *corev1.Container, o object.ContainerOptions) {
	pod, _ := object.PodOptionsOf(template.Annotations) // validated
	for _, m := range c.VolumeMounts {
		i := slices.IndexFunc(template.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
		if i < 0 {
			continue
		}
		v := &template.Spec.Volumes[i]
		if list, _, _ := strings.Cut(v.Name, "--"); v.Projected != nil && (list == "secrets" || list == "configs") {
			r.set(list+"["+m.MountPath+"]", r.fileReference(v.Projected, pod.Files[v.Name]))
			continue
		}
		text := strings.TrimPrefix(r.sourceOf(v, m.SubPath, o.Mounts[m.MountPath])+":"+m.MountPath, ":")
		flags := mountFlags(v, m, o.Mounts[m.MountPath])
		r.set("volumes["+m.MountPath+"]", strings.TrimSuffix(text+":"+strings.Join(flags, ","), ":"))
	}
	var tmpfs []string
	for target, options := range o.Tmpfs {
		tmpfs = append(tmpfs, strings.TrimSuffix(target+":"+options, ":"))
	}
	slices.Sort(tmpfs)
	r.set("tmpfs", tmpfs)
}

// sourceOf returns what a volume entry has before its first colon, or "" for an anonymous volume.
func (r reader) sourceOf(v *corev1.Volume, subPath string, options object.MountOptions) string {
	var source string
	switch share := options.Share; {
	case share != nil:
		return fmt.Sprintf("%s (%s %s)", path.Join(v.Name, share.SubPath), share.Type, share.Device)
	case v.Projected != nil:
		return r.pathOf(v.Projected)
	case v.HostPath != nil:
		source = v.HostPath.Path
	case v.Image != nil:
		source = v.Image.Reference
	case v.PersistentVolumeClaim != nil && !strings.HasPrefix(v.Name, "anonymous--"):
		source = r.nameOf("PersistentVolumeClaim", v.PersistentVolumeClaim.ClaimName)
	}
	if subPath == "" {
		return source
	}
	return source + "/" + subPath
}

func mountFlags(v *corev1.Volume, m corev1.VolumeMount, o object.MountOptions) []string {
	flags := []string{o.Relabel, o.Propagation}
	if m.ReadOnly {
		flags = slices.Insert(flags, 0, "ro")
	}
	if v.PersistentVolumeClaim != nil && !o.Fill && !strings.HasPrefix(v.Name, object.ComposeDirectoryPrefix) {
		flags = append(flags, "nocopy")
	}
	if o.MustExist {
		flags = append(flags, "create_host_path=false")
	}
	if unless(o.Recursive, "enabled") != "" {
		flags = append(flags, "recursive="+o.Recursive)
	}
	return slices.DeleteFunc(flags, func(flag string) bool { return flag == "" })
}

// firstFile returns the first file of a volume, and the object that holds it. That is nil if a manifest declares it.
func (r reader) firstFile(v *corev1.ProjectedVolumeSource) (file corev1.KeyToPath, holder object.Object) {
	for _, s := range v.Sources {
		if s.ConfigMap != nil && len(s.ConfigMap.Items) > 0 {
			return s.ConfigMap.Items[0], r.sibling("ConfigMap", s.ConfigMap.Name)
		}
		if s.Secret != nil && len(s.Secret.Items) > 0 {
			return s.Secret.Items[0], r.sibling("Secret", s.Secret.Name)
		}
	}
	return file, nil
}

// pathOf returns the file or folder of Git that a volume holds.
func (r reader) pathOf(v *corev1.ProjectedVolumeSource) string {
	file, holder := r.firstFile(v)
	if holder == nil {
		return ""
	}
	below := strings.TrimPrefix(file.Path, "content")
	return strings.TrimSuffix(object.MountedFiles(holder.GetAnnotations())[file.Key], below)
}

// fileReference returns an entry of a service's secrets or configs.
func (r reader) fileReference(v *corev1.ProjectedVolumeSource, options object.FileOptions) any {
	file, holder := r.firstFile(v)
	entry := Keys{"source": file.Key}
	if holder != nil {
		entry.set("source", PartOf(holder).Name)
	}
	entry.set("uid", options.UID)
	entry.set("gid", options.GID)
	if mode := ptr.Deref(cmp.Or(file.Mode, v.DefaultMode), 0o644); mode != 0o644 && mode != 0o444 {
		entry.set("mode", fmt.Sprintf("%#o", mode))
	}
	if len(entry) == 1 {
		return entry["source"]
	}
	return entry
}
