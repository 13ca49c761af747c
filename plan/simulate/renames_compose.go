package simulate

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
)

// takesPlaceOf reports whether a new volume of a Compose project is mounted where an old one was: at the same path of
// the same service, or of one that has only been renamed. It is true for other claims.
func takesPlaceOf(before, after state.Reader, fresh, old state.Key) bool {
	if fresh.Namespace != old.Namespace || composeName(before, old) == "" || composeName(after, fresh) == "" {
		return true
	}
	oldServices, newServices := projectServices(before, old.Namespace), projectServices(after, fresh.Namespace)
	for oldName, oldService := range oldServices {
		for newName, newService := range newServices {
			_, remains := newServices[oldName]
			_, existed := oldServices[newName]
			isSame := oldName == newName || !remains && !existed && oldService.image == newService.image
			isReplaced := func(m claimMount) bool { return slices.Contains(newService.mounts[fresh.Name], m) }
			if isSame && slices.ContainsFunc(oldService.mounts[old.Name], isReplaced) {
				return true
			}
		}
	}
	return false
}

type claimMount struct{ path, subPath string }

type projectService struct {
	image  string
	mounts map[string][]claimMount // by claim
}

// projectServices returns the services of a Compose project, by container.
func projectServices(r state.Reader, namespace string) map[string]projectService {
	services := map[string]projectService{}
	add := func(spec *corev1.PodSpec) {
		claims := map[string]string{}
		for _, v := range spec.Volumes {
			if v.PersistentVolumeClaim != nil {
				claims[v.Name] = v.PersistentVolumeClaim.ClaimName
			}
		}
		for c := range podspec.Containers(spec) {
			mounts := map[string][]claimMount{}
			for _, m := range c.VolumeMounts {
				mounts[claims[m.Name]] = append(mounts[claims[m.Name]], claimMount{m.MountPath, m.SubPath})
			}
			services[c.Name] = projectService{c.Image, mounts}
		}
	}
	for d := range state.List[*appsv1.Deployment](r, namespace) {
		add(&d.Spec.Template.Spec)
	}
	for set := range state.List[*appsv1.DaemonSet](r, namespace) {
		add(&set.Spec.Template.Spec)
	}
	for job := range state.List[*batchv1.Job](r, namespace) {
		add(&job.Spec.Template.Spec)
	}
	return services
}
