package docker

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// seccompDir is the directory of the files that localhostProfile names, as for the kubelet.
const seccompDir = "/var/lib/kubelet/seccomp"

// applySecurityContext applies the security contexts of the Pod and the container to hostConfig.
func applySecurityContext(hostConfig *container.HostConfig, cfg runtime.ContainerConfig) error {
	podSC := cfg.Pod.Spec.SecurityContext
	containerSC := cfg.Container.SecurityContext
	if podSC != nil {
		for _, group := range podSC.SupplementalGroups {
			hostConfig.GroupAdd = append(hostConfig.GroupAdd, strconv.FormatInt(group, 10))
		}
		if podSC.FSGroup != nil {
			hostConfig.GroupAdd = append(hostConfig.GroupAdd, strconv.FormatInt(*podSC.FSGroup, 10))
		}
	} else {
		podSC = &corev1.PodSecurityContext{}
	}
	if containerSC == nil {
		containerSC = &corev1.SecurityContext{}
	}
	hostConfig.Privileged = ptr.Deref(containerSC.Privileged, false)
	hostConfig.ReadonlyRootfs = ptr.Deref(containerSC.ReadOnlyRootFilesystem, false)
	if containerSC.Capabilities != nil {
		hostConfig.CapAdd = capabilities(containerSC.Capabilities.Add)
		hostConfig.CapDrop = capabilities(containerSC.Capabilities.Drop)
	}
	if containerSC.AllowPrivilegeEscalation != nil && !*containerSC.AllowPrivilegeEscalation {
		hostConfig.SecurityOpt = append(hostConfig.SecurityOpt, "no-new-privileges")
	}
	if containerSC.ProcMount != nil && *containerSC.ProcMount == corev1.UnmaskedProcMount {
		hostConfig.MaskedPaths = []string{} // nil would mean the engine's default
		hostConfig.ReadonlyPaths = []string{}
	}
	selinux := selinuxOptions(cmp.Or(containerSC.SELinuxOptions, podSC.SELinuxOptions))
	appArmor := appArmorOptions(cmp.Or(containerSC.AppArmorProfile, podSC.AppArmorProfile))
	seccomp, err := seccompOptions(cmp.Or(containerSC.SeccompProfile, podSC.SeccompProfile))
	hostConfig.SecurityOpt = slices.Concat(hostConfig.SecurityOpt, selinux, appArmor, seccomp)
	return err
}

func capabilities(list []corev1.Capability) []string {
	var names []string
	for _, c := range list {
		names = append(names, string(c))
	}
	return names
}

func selinuxOptions(o *corev1.SELinuxOptions) []string {
	if o == nil {
		return nil
	}
	var options []string
	for _, part := range [][2]string{{"user", o.User}, {"role", o.Role}, {"type", o.Type}, {"level", o.Level}} {
		if part[1] != "" {
			options = append(options, "label="+part[0]+":"+part[1])
		}
	}
	return options
}

func appArmorOptions(p *corev1.AppArmorProfile) []string {
	switch {
	case p == nil || p.Type == corev1.AppArmorProfileTypeRuntimeDefault:
		return nil
	case p.Type == corev1.AppArmorProfileTypeUnconfined:
		return []string{"apparmor=unconfined"}
	case p.LocalhostProfile != nil:
		return []string{"apparmor=" + *p.LocalhostProfile}
	}
	return nil
}

// seccompOptions returns the engine's option for a seccomp profile. Without a profile the engine's default profile
// applies. This is stricter than Kubernetes, where the default is Unconfined.
func seccompOptions(p *corev1.SeccompProfile) ([]string, error) {
	switch {
	case p == nil || p.Type == corev1.SeccompProfileTypeRuntimeDefault:
		return nil, nil
	case p.Type == corev1.SeccompProfileTypeUnconfined:
		return []string{"seccomp=unconfined"}, nil
	case p.LocalhostProfile == nil || !filepath.IsLocal(*p.LocalhostProfile):
		return nil, fmt.Errorf("seccompProfile: localhostProfile must name a file below %s", seccompDir)
	}
	profile, err := os.ReadFile(filepath.Join(seccompDir, *p.LocalhostProfile))
	if err != nil {
		return nil, fmt.Errorf("seccompProfile: %w", err)
	}
	return []string{"seccomp=" + string(profile)}, nil
}

// containerUser returns the user that the container runs as: "uid", "uid:gid", or "" for the image's user. It returns
// an error if the container would run as root although runAsNonRoot forbids it.
func (cm *containerManager) containerUser(ctx context.Context, cfg runtime.ContainerConfig) (string, error) {
	podSC := cfg.Pod.Spec.SecurityContext
	containerSC := cfg.Container.SecurityContext
	if podSC == nil {
		podSC = &corev1.PodSecurityContext{}
	}
	if containerSC == nil {
		containerSC = &corev1.SecurityContext{}
	}
	uid := cmp.Or(containerSC.RunAsUser, podSC.RunAsUser)
	gid := cmp.Or(containerSC.RunAsGroup, podSC.RunAsGroup)
	nonRoot := ptr.Deref(cmp.Or(containerSC.RunAsNonRoot, podSC.RunAsNonRoot), false)
	user := ""
	switch {
	case uid != nil:
		user = strconv.FormatInt(*uid, 10)
	case cfg.Options.User != "":
		user = cfg.Options.User
	case gid != nil || nonRoot:
		image, err := imageConfigOf(ctx, cm.engine, cfg)
		if err != nil {
			return "", err
		}
		user = image.user
	}
	if nonRoot {
		if err := checkNonRoot(user, cfg.Container.Image); err != nil {
			return "", err
		}
	}
	if gid != nil {
		name, _, _ := strings.Cut(user, ":")
		user = cmp.Or(name, "0") + ":" + strconv.FormatInt(*gid, 10)
	}
	return user, nil
}

// checkNonRoot returns an error if the user of a container with runAsNonRoot is root, or may be.
func checkNonRoot(user, image string) error {
	name, _, _ := strings.Cut(user, ":")
	if strings.Trim(name, "0") == "" || name == "root" { // the engine reads 00 as 0
		return fmt.Errorf("container has runAsNonRoot and would run as root: set runAsUser, or USER in image %s", image)
	}
	if _, err := strconv.ParseUint(name, 10, 32); err != nil {
		return fmt.Errorf("container has runAsNonRoot and image %s has the non-numeric user %q: set runAsUser",
			image, name)
	}
	return nil
}
