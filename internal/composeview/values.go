package composeview

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Hidden is the value of a setting that comes from a Secret.
type Hidden struct{}

// ValueIn returns the value of a setting that several fields of a workload make up, in Compose's short syntax. The
// value is nil if it is not set. ok is false for a setting that is a single field.
func (s Setting) ValueIn(workload object.Object) (value any, ok bool) {
	spec, _ := object.PodSpec(workload)
	c := &corev1.Container{}
	for other := range object.Containers(spec) {
		if other.Name == cmp.Or(s.Container, workload.GetName()) {
			c = other
		}
	}
	var items []string
	switch variable, isVariable := strings.CutPrefix(s.Key, "environment."); {
	case isVariable:
		return variableOf(c, variable), true
	case s.Key == "ports":
		items = portsOf(c)
	case s.Key == "volumes":
		items = volumesOf(spec, c)
	default:
		return nil, false
	}
	if items == nil {
		return nil, true
	}
	return items, true
}

func variableOf(c *corev1.Container, name string) any {
	switch i := slices.IndexFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == name }); {
	case i < 0:
		return nil
	case c.Env[i].ValueFrom != nil:
		return Hidden{}
	default:
		return strings.ReplaceAll(c.Env[i].Value, "$$", "$")
	}
}

func portsOf(c *corev1.Container) (ports []string) {
	for _, p := range c.Ports {
		text := fmt.Sprint(p.ContainerPort)
		if p.HostPort != 0 {
			text = strings.TrimPrefix(fmt.Sprintf("%s:%d:%s", p.HostIP, p.HostPort, text), ":")
		}
		if cmp.Or(p.Protocol, corev1.ProtocolTCP) != corev1.ProtocolTCP {
			text += "/" + strings.ToLower(string(p.Protocol))
		}
		ports = append(ports, text)
	}
	return ports
}

func volumesOf(spec *corev1.PodSpec, c *corev1.Container) (mounts []string) {
	for _, m := range c.VolumeMounts {
		text := m.MountPath // files of the repository have no source in a Pod
		switch i := slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name }); {
		case i < 0:
		case spec.Volumes[i].HostPath != nil:
			text = path.Join(spec.Volumes[i].HostPath.Path, m.SubPath) + ":" + text
		case spec.Volumes[i].PersistentVolumeClaim != nil:
			text = path.Join(spec.Volumes[i].PersistentVolumeClaim.ClaimName, m.SubPath) + ":" + text
		}
		if m.ReadOnly {
			text += ":ro"
		}
		mounts = append(mounts, text)
	}
	return mounts
}
