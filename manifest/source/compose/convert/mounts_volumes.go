package convert

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// nominalSize is the request of a claim without a size. It is neither enforced nor reserved.
const nominalSize = "1Gi"

// addNamedVolumes converts the top-level volumes. One that no service uses is kept too, so that its data does not
// expire while a service is disabled.
func (m *mounter) addNamedVolumes() {
	owners := map[string]string{} // keys, by the name of the claim
	for _, name := range sortedKeys(m.project.Volumes) {
		v, key := m.project.Volumes[name], project.Key{"volumes", name}
		claim := objectName(strings.TrimPrefix(cmp.Or(v.Name, name), m.project.Name+"_"))
		switch other, isTaken := owners[claim]; {
		case isTaken && m.project.Volumes[other].Name == v.Name && v.Extensions[project.ExtensionKey] == nil:
			m.named[name] = m.named[other]
		case isTaken:
			m.refuse(object.CodeConflict, key, "would be stored as %s, like the volume %s: rename one of them",
				claim, other)
		case v.Driver != "" && v.Driver != "local":
			m.refuse(object.CodeUnsupportedValue, key.Child("driver"), "only the driver local is supported: declare a "+
				"StorageClass of %s for the plugin, and name it in the volume's x-mainstay.class",
				provision.DockerVolumes)
		case len(v.DriverOpts) > 0:
			owners[claim], m.named[name] = name, m.driverMount(key, claim, v)
		default:
			owners[claim], m.named[name] = name, m.addNamedClaim(key, claim, v)
		}
	}
}

func (m *mounter) addNamedClaim(key project.Key, name string, v types.VolumeConfig) *mount {
	dockerName := m.adoptVolume(name, key[1]).Name
	if lender := m.imports.Lenders[dockerName]; lender != "" {
		return m.addBorrowingClaim(key, name, lender)
	}
	claim, o := m.addClaim(key, name)
	if slices.Contains(m.imports.Lent, dockerName) { // a move would not stop the other project's services
		claim.Annotations[object.MoveAnnotation] = "false"
	}
	claim.Labels[dockeropts.ComposeVolumeLabel] = labelValue(key[1])
	settings := claimSettings{m.report, m.all, claim, o.Origins}
	settings.apply(key.Child(project.ExtensionKey), v.Extensions[project.ExtensionKey])
	isShared := claim.Annotations[object.SharedAnnotation] == "true"
	return &mount{volume: claimVolume(name, name), isShared: isShared, ownVolume: key[1]}
}

// addClaim adds a claim that behaves like a Docker volume.
func (m *mounter) addClaim(key project.Key, name string) (*corev1.PersistentVolumeClaim, *Object) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: m.meta(name)}
	claim.Annotations = map[string]string{
		dockeropts.SizeAnnotation: dockeropts.OpenSize, dockeropts.RootModeAnnotation: "0755",
	}
	claim.Spec.StorageClassName = ptr.To(provision.DefaultStorageClass)
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(nominalSize)}
	return claim, m.add(claim, key)
}

func claimVolume(name, claim string) corev1.Volume {
	v := corev1.Volume{Name: name}
	v.PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}
	return v
}

// volumeMount converts an entry of type volume.
func (m *mounter) volumeMount(s *service, key project.Key, v types.ServiceVolumeConfig) (mount, bool) {
	named := m.named[v.Source]
	if v.Source == "" {
		named = m.addAnonymousClaim(s, key, path.Join("/", v.Target))
	}
	if named == nil {
		return mount{}, false
	}
	mounted, options := *named, ptr.Deref(v.Volume, types.ServiceVolumeVolume{})
	mounted.options.Fill = !options.NoCopy
	if share := mounted.options.Share; share != nil {
		mounted.options.Share = &dockeropts.Share{Type: share.Type, Device: share.Device, SubPath: options.Subpath}
	} else {
		mounted.subPath = options.Subpath
	}
	return mounted, true
}

// addAnonymousClaim adds the claim of a service for a path. No named volume's claim has a dot in its name.
func (m *mounter) addAnonymousClaim(s *service, key project.Key, target string) *mount {
	claim, _ := m.addClaim(key, composeview.AnonymousClaim(s.Name, target))
	claim.Labels[object.ComposeServiceLabel] = labelValue(s.Name)
	claim.Annotations[dockeropts.ComposeSourceAnnotation] = target
	if s.GetScale() > 1 {
		m.note(object.CodeSubstituted, key, "all replicas share this volume: use a tmpfs if each needs its own")
	}
	return &mount{volume: claimVolume(volumeName(composeview.AnonymousVolumePrefix, claim.Name), claim.Name)}
}

// driverMount converts a volume with options for the driver local. It returns nil if that is refused.
func (m *mounter) driverMount(key project.Key, name string, v types.VolumeConfig) *mount {
	at, options := key.Child("driver_opts"), v.DriverOpts
	for _, option := range sortedKeys(options) {
		if !slices.Contains([]string{"type", "device", "o"}, option) {
			m.refuse(object.CodeUnsupportedField, at.Child(option), "is not supported: use type, device and o")
		}
	}
	if v.Extensions[project.ExtensionKey] != nil {
		m.refuse(object.CodeInvalidValue, key.Child(project.ExtensionKey),
			"a volume with driver_opts cannot be backed up, moved or declared shared: remove one of the two")
	}
	flags := strings.Split(options["o"], ",")
	isBind := slices.Contains(flags, "bind") || slices.Contains(flags, "rbind")
	switch {
	case isBind && !path.IsAbs(options["device"]):
		m.refuse(object.CodeInvalidValue, at.Child("device"),
			"must be an absolute path on the node: or mount the relative path in the service")
	case isBind:
		mounted := hostMount(options["device"])
		mounted.options.MustExist, mounted.readOnly = true, slices.Contains(flags, "ro")
		return &mounted
	case !slices.Contains(dockeropts.ShareTypes, options["type"]):
		m.refuse(object.CodeUnsupportedValue, at.Child("type"), "must be one of %s: mount any other file system on "+
			"the node, and use its path", strings.Join(dockeropts.ShareTypes, ", "))
	case options["device"] == "":
		m.refuse(object.CodeMissingField, at, "device is required")
	case options["type"] == "tmpfs" && m.countUsers(key[1]) > 1:
		m.refuse(object.CodeUnsupportedValue, at.Child("type"),
			"containers cannot share a tmpfs: remove driver_opts, or give each service its own volume")
	default:
		return m.shareMount(key, name, options)
	}
	return nil
}

// countUsers returns how many containers mount a named volume.
func (m *mounter) countUsers(volume string) (n int) {
	for _, s := range m.all {
		for _, v := range s.Volumes {
			if v.Type == types.VolumeTypeVolume && v.Source == volume {
				n += s.GetScale()
			}
		}
	}
	return n
}

// shareMount returns the mount of a network share or a tmpfs. Its options reach the node as a file, because they may
// hold a password.
func (m *mounter) shareMount(key project.Key, name string, options map[string]string) *mount {
	at := key.Child("driver_opts", "o")
	content := file{data: []byte(options["o"] + "\n"), display: at.String()}
	content.isSecret = m.project.IsSecret(at) || redact.HasMountPassword(options["o"])
	labels := map[string]string{dockeropts.ComposeVolumeLabel: labelValue(key[1])}
	mounted := m.store.storeFiles(at, "volume."+name, labels, content).mount(name)
	mounted.options.Share = &dockeropts.Share{Type: options["type"], Device: options["device"]}
	return &mounted
}
