package drill

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
)

// skippedAnnotation says why a drill does not run a workload.
const skippedAnnotation = "mainstay.dev/skipped-in-drill"

// ClusterSpec returns only the settings that a drill needs. So nothing in a drill knows where to send anything.
func ClusterSpec(declared object.ClusterSpec) object.ClusterSpec {
	return object.ClusterSpec{
		PodCIDR:        declared.PodCIDR,
		ServiceCIDR:    declared.ServiceCIDR,
		EvictAfter:     declared.EvictAfter,
		StorageClasses: declared.StorageClasses,
		KeepVolumes:    declared.KeepVolumes,
		Backups:        declared.Backups,

		ProgressDeadline: declared.ProgressDeadline,
	}
}

// rewriter is the state of one call of Rewrite.
type rewriter struct {
	aliases        map[string]string // spec.storageClasses of the Cluster
	defaultClass   string
	foreignClasses map[string]bool // the classes whose volumes are not in the data directory
	volumes        map[string]bool // the declared PersistentVolumes

	subject     string // names the object that is being rewritten
	isEncrypted bool   // some of its values must not be shown
	differences []string
}

// Rewrite adapts the objects of a commit, so that they run on one machine and touch nothing outside its data directory.
// It does not modify its argument.
func (d *Drill) Rewrite(desired []plan.Desired) (rewritten []plan.Desired, err error) {
	r := newRewriter(desired)
	for _, item := range desired {
		if isOmitted(item.Object) {
			continue
		}
		obj := item.Object.DeepCopyObject().(object.Object)
		r.subject = nameOf(obj)
		r.isEncrypted = len(item.Encrypted) > 0
		r.rewrite(obj)
		if !equality.Semantic.DeepEqual(obj, item.Object) {
			item.Object = obj
			item.Declared, err = json.Marshal(obj) // controllers recreate objects from it
			if err != nil {
				return nil, fmt.Errorf("encode %s: %w", r.subject, err)
			}
		}
		rewritten = append(rewritten, item)
	}
	slices.Sort(r.differences)
	d.differences.Store(new(slices.Compact(r.differences)))
	return rewritten, nil
}

// nameOf returns the name by which users know an object.
func nameOf(obj object.Object) string {
	if build, isBuild := obj.(*object.ImageBuild); isBuild {
		return builds.NameOfDeclared(build).String()
	}
	_, isClaim := obj.(*corev1.PersistentVolumeClaim)
	if isClaim && composeview.PartOf(obj) == nil {
		return "claim " + obj.GetNamespace() + "/" + obj.GetName()
	}
	if isClaim {
		return wording.Name(obj).String()
	}
	return composeview.Title(obj)
}

func newRewriter(desired []plan.Desired) *rewriter {
	r := &rewriter{
		defaultClass:   provision.DefaultStorageClass,
		foreignClasses: map[string]bool{"": true},
		volumes:        map[string]bool{},
	}
	for i := range desired {
		switch obj := desired[i].Object.(type) {
		case *object.Cluster:
			r.aliases = obj.Spec.StorageClasses
		case *corev1.PersistentVolume:
			r.volumes[obj.Name] = true
			if class := provision.VolumeClass(obj); class != provision.DefaultStorageClass {
				r.foreignClasses[class] = true
			}
		case *storagev1.StorageClass:
			if isOmitted(obj) {
				r.foreignClasses[obj.Name] = true
			}
			if provision.IsDefaultClass(obj) {
				r.defaultClass = obj.Name
			}
		}
	}
	return r
}

// isOmitted reports whether an object describes the real cluster's machines or storage, or how they are shared.
func isOmitted(obj object.Object) bool {
	switch obj := obj.(type) {
	case *corev1.Node, *corev1.PersistentVolume, *corev1.LimitRange, *corev1.ResourceQuota:
		return true
	case *storagev1.StorageClass:
		return provision.Provisioner(obj.Provisioner) != provision.LocalVolumes
	}
	return false
}

// note records how the drill differs from a real rebuild.
func (r *rewriter) note(text string) {
	r.differences = append(r.differences, display.OneLine(r.subject+": "+text))
}

// noteValue is like note, for a text with one of the object's values.
func (r *rewriter) noteValue(format, value string) {
	if r.isEncrypted {
		value = redact.Hidden
	}
	r.note(fmt.Sprintf(format, value))
}

func (r *rewriter) rewrite(obj object.Object) {
	if workload := object.KindOf(obj).Workload; workload != nil {
		r.rewriteWorkload(obj, workload.Template(obj))
	}
	switch obj := obj.(type) {
	case *object.Cluster:
		obj.Spec = ClusterSpec(obj.Spec)
	case *corev1.Pod:
		r.rewritePod(obj.Annotations, &obj.Spec)
	case *corev1.PersistentVolumeClaim:
		r.rewriteClaim(&obj.ObjectMeta, &obj.Spec)
	case *corev1.Namespace:
		r.rewriteProject(obj)
	case *object.ImageBuild:
		if obj.Spec.Network != object.BuildNetworkNone {
			r.note("its build is not isolated: its steps can reach the network, as in a real rebuild")
		}
	case *corev1.Service:
		unpublish(&obj.Spec)
		dropContainerNames(obj)
	case *storagev1.StorageClass:
		obj.AllowedTopologies = nil
	case *nodev1.RuntimeClass:
		obj.Scheduling = nil
	case *certapi.Issuer, *certapi.ClusterIssuer:
		if issuer := certapi.AsIssuer(obj); issuer.Spec.ACME != nil {
			issuer.Spec = certapi.IssuerSpec{SelfSigned: &certapi.SelfSignedIssuer{}}
			r.note("its certificates are self-signed")
		}
	}
}

func (r *rewriter) rewriteWorkload(obj object.Object, template *corev1.PodTemplateSpec) {
	skip := func(meta *metav1.ObjectMeta, reason string) {
		metav1.SetMetaDataAnnotation(meta, skippedAnnotation, reason)
		template.Spec.NodeName = ""
		template.Spec.NodeSelector = map[string]string{skippedAnnotation: "true"} // no node has this label
	}
	switch obj := obj.(type) {
	case *batchv1.CronJob:
		obj.Spec.Suspend = new(true)
		skip(&obj.ObjectMeta, "a drill runs no CronJob")
		return
	case *appsv1.DaemonSet:
		if isNodeAgent(&template.Spec) {
			skip(&obj.ObjectMeta, "it needs access to its node")
			return
		}
	case *appsv1.Deployment:
		obj.Spec.Replicas = new(min(1, ptr.Deref(obj.Spec.Replicas, 1)))
	case *appsv1.StatefulSet:
		for i := range obj.Spec.VolumeClaimTemplates {
			claim := &obj.Spec.VolumeClaimTemplates[i]
			r.rewriteClaim(&claim.ObjectMeta, &claim.Spec)
		}
	}
	r.rewritePod(template.Annotations, &template.Spec)
}

// rewriteClaim gives a claim a local volume, whatever it has in the real cluster.
func (r *rewriter) rewriteClaim(meta *metav1.ObjectMeta, spec *corev1.PersistentVolumeClaimSpec) {
	delete(meta.Annotations, dockeropts.LenderAnnotation) // see rewriteProject
	class, specified := provision.ClaimClass(&corev1.PersistentVolumeClaim{ObjectMeta: *meta, Spec: *spec})
	if !specified {
		class = r.defaultClass
	}
	wasDeclared := r.volumes[spec.VolumeName] || spec.Selector != nil
	spec.VolumeName, spec.Selector = "", nil
	if !r.foreignClasses[cmp.Or(r.aliases[class], class)] && !wasDeclared {
		return
	}
	spec.StorageClassName = new(provision.DefaultStorageClass)
	delete(meta.Annotations, corev1.BetaStorageClassAnnotation)
	metav1.SetMetaDataAnnotation(meta, dockeropts.SizeAnnotation, dockeropts.OpenSize)
	r.note("a local volume replaces its storage, which a real rebuild would mount as it is, without a restore")
}

// rewriteProject frees a Compose project from its node, and from the volumes and networks of the engine.
func (r *rewriter) rewriteProject(namespace *corev1.Namespace) {
	dockerVolumes, _ := dockeropts.DockerVolumesRecord.Get(namespace) // validated
	for _, volume := range dockerVolumes {
		if volume.External {
			r.noteValue("a local volume replaces the external volume %s", volume.Name)
		}
	}
	if dockeropts.ExternalNetworksRecord.Has(namespace) {
		r.note("it joins no Docker network, so other containers are out of its reach")
	}
	if node := namespace.Annotations[dockeropts.ProjectNodeAnnotation]; node != "" {
		r.noteValue("a real rebuild needs a node named %s", node)
	}
	delete(namespace.Annotations, dockeropts.ProjectNodeAnnotation)
	delete(namespace.Annotations, dockeropts.AdoptAnnotation)
	delete(namespace.Annotations, dockeropts.DockerVolumesAnnotation)
	delete(namespace.Annotations, dockeropts.ExternalNetworksAnnotation)
}

// unpublish keeps a Service from taking ports of this machine, or addresses of the real cluster.
func unpublish(spec *corev1.ServiceSpec) {
	if spec.Type == corev1.ServiceTypeLoadBalancer || spec.Type == corev1.ServiceTypeNodePort {
		spec.Type = corev1.ServiceTypeClusterIP
	}
	spec.ExternalIPs = nil
	spec.ExternalTrafficPolicy = ""
	spec.LoadBalancerIP = ""
	spec.HealthCheckNodePort = 0
	for i := range spec.Ports {
		spec.Ports[i].NodePort = 0
	}
}

// dropContainerNames keeps the drill's containers from taking the names by which the host's scripts find the real ones.
func dropContainerNames(svc *corev1.Service) {
	if names, err := dockeropts.ServiceNamesOf(svc); err == nil {
		names.Containers = dockeropts.ContainerNames{}
		svc.Annotations[dockeropts.NamesAnnotation] = names.String()
	}
}
