package check

import (
	"cmp"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/internal/datasource"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

const claimKind = "PersistentVolumeClaim"

// sourcedClaim is a claim, or a template for claims, that has a data source.
type sourcedClaim struct {
	decode.Located // the claim, or the object with the template
	spec           *corev1.PersistentVolumeClaimSpec
	path           string // of spec
	source         datasource.Ref
}

func sourcedClaims(all []decode.Located) (claims []sourcedClaim) {
	for _, d := range all {
		add := func(spec *corev1.PersistentVolumeClaimSpec, path string) {
			if from := datasource.Of(d.ID.Namespace, spec); from.Field != "" {
				claims = append(claims, sourcedClaim{d, spec, path, from})
			}
		}
		switch o := d.Object.(type) {
		case *corev1.PersistentVolumeClaim:
			add(&o.Spec, "spec")
		case *appsv1.StatefulSet:
			for i := range o.Spec.VolumeClaimTemplates {
				add(&o.Spec.VolumeClaimTemplates[i].Spec, fmt.Sprintf("spec.volumeClaimTemplates[%d].spec", i))
			}
		}
		pod, path := object.PodSpec(d.Object)
		for i := 0; pod != nil && i < len(pod.Volumes); i++ {
			if e := pod.Volumes[i].Ephemeral; e != nil && e.VolumeClaimTemplate != nil {
				const format = "%s.volumes[%d].ephemeral.volumeClaimTemplate.spec"
				add(&e.VolumeClaimTemplate.Spec, fmt.Sprintf(format, path, i))
			}
		}
	}
	return claims
}

func (s sourcedClaim) problem(code object.ProblemCode, format string, args ...any) object.Problem {
	return s.FieldProblem(code, s.path+"."+s.source.Field, format, args...)
}

// checkDataSources reports data sources that cannot fill their claims.
func checkDataSources(c *manifest.Compilation) {
	claims := sourcedClaims(c.All)
	if len(claims) == 0 {
		return
	}
	grants := newGatewayResolver(c).grants
	for _, s := range claims {
		switch from := s.source; {
		case from.IsOperatorRestore(), isPreview(s.Located): // spec.previews.dataFrom is the grant
		case !from.HasData():
			const text = "kind %s is not supported: name a PersistentVolumeClaim, or a Backup of the apiGroup %s"
			c.Reject(s.problem(object.CodeUnsupportedValue, text, display.Shorten(from.Kind),
				object.GroupVersion.Group))
		case from.Namespace != s.ID.Namespace && !slices.ContainsFunc(grants[from.Namespace], s.isAllowedBy) &&
			!c.Unparsed.MayDeclareAny("ReferenceGrant"):
			const text = "%s %s is in another namespace: " +
				"add a ReferenceGrant there that lets %ss in namespace %s refer to it"
			c.Reject(s.problem(object.CodeInvalidReference, text, from.Kind, from, claimKind, s.ID.Namespace))
		case s.spec.Selector != nil || isNotLocal(c, s.spec):
			const text = "only new volumes of the provisioner %s can be filled: use the class %s, and no selector"
			c.Reject(s.problem(object.CodeUnsupportedValue, text, provision.LocalVolumes,
				provision.DefaultStorageClass))
		case from.IsClaim():
			checkOriginal(c, s)
		case c.Settings.Backups == nil && !c.Unparsed.MayDeclareAny("Cluster"):
			const text = "the cluster has no backups: set spec.backups in %s"
			c.Reject(s.problem(object.CodeInvalidReference, text, source.ClusterFile))
		}
	}
}

func (s sourcedClaim) isAllowedBy(grant *gatewayv1.ReferenceGrant) bool {
	return slices.ContainsFunc(grant.Spec.From, func(f gatewayv1.ReferenceGrantFrom) bool {
		return f.Group == "" && f.Kind == claimKind && string(f.Namespace) == s.ID.Namespace
	}) && slices.ContainsFunc(grant.Spec.To, func(t gatewayv1.ReferenceGrantTo) bool {
		return string(t.Group) == s.source.Group && string(t.Kind) == s.source.Kind &&
			(t.Name == nil || string(*t.Name) == s.source.Name)
	})
}

// checkOriginal checks the claim that is to be cloned.
func checkOriginal(c *manifest.Compilation, s sourcedClaim) {
	id := decode.Identity{Kind: claimKind, Namespace: s.source.Namespace, Name: s.source.Name}
	switch original := claimSpec(c, s.source); {
	case original == nil && (c.Unparsed.MayDeclare(claimKind, id.Name) || isStatefulSetClaim(c, id)):
	case original == nil:
		const text = "%s %s is not declared in the repository: add it, or remove %s if the copy has been made"
		c.RejectUndeclared(id, s.problem(object.CodeUndeclaredReference, text, claimKind, s.source, s.source.Field))
	case isNotLocal(c, original):
		const text = "claim %s cannot be cloned: its class does not have the provisioner %s"
		c.Reject(s.problem(object.CodeUnsupportedValue, text, s.source, provision.LocalVolumes))
	case leadsTo(c, s.source, s.spec):
		c.Reject(s.problem(object.CodeInvalidReference, "the claim would be a copy of itself: remove %s",
			s.source.Field))
	case s.spec.Resources.Requests.Storage().Cmp(*original.Resources.Requests.Storage()) < 0:
		const text = "claim %s is larger: request at least %s, or remove %s if the copy has been made"
		size := original.Resources.Requests.Storage()
		c.Reject(s.problem(object.CodeInvalidValue, text, s.source, size, s.source.Field))
	}
}

// claimSpec returns the spec of a declared claim, or of the template from which a StatefulSet creates it, or nil.
func claimSpec(c *manifest.Compilation, claim datasource.Ref) *corev1.PersistentVolumeClaimSpec {
	id := decode.Identity{Kind: claimKind, Namespace: claim.Namespace, Name: claim.Name}
	if declared := manifest.Find[*corev1.PersistentVolumeClaim](&c.Objects, id); declared != nil {
		return &declared.Spec
	}
	spec, _ := claimTemplate(c, id)
	return spec
}

// leadsTo reports whether a chain of clones that begins at a source contains a claim.
func leadsTo(c *manifest.Compilation, from datasource.Ref, claim *corev1.PersistentVolumeClaimSpec) bool {
	seen := map[*corev1.PersistentVolumeClaimSpec]bool{}
	for from.IsClaim() {
		spec := claimSpec(c, from)
		if spec == nil || seen[spec] {
			break
		}
		seen[spec] = true
		from = datasource.Of(from.Namespace, spec)
	}
	return seen[claim]
}

// isNotLocal reports whether a claim names a class whose volumes agents cannot copy.
func isNotLocal(c *manifest.Compilation, spec *corev1.PersistentVolumeClaimSpec) bool {
	if spec.StorageClassName == nil {
		return false // The default class depends on the order in which classes were created.
	}
	name := cmp.Or(c.Settings.StorageClasses[*spec.StorageClassName], *spec.StorageClassName)
	if d, ok := c.ByID[decode.Identity{Kind: "StorageClass", Name: name}]; ok {
		provisioner := provision.Provisioner(d.Object.(*storagev1.StorageClass).Provisioner)
		return provisioner != "" && provisioner != provision.LocalVolumes // checkStorage reports the others
	}
	return name == "" || name != provision.DefaultStorageClass && hasVolumeOf(c, name)
}

// dataSourceNotes returns notes on data sources that have no effect here.
func dataSourceNotes(c *manifest.Compilation) (notes []object.Problem) {
	for _, s := range sourcedClaims(c.All) {
		switch {
		case s.source.IsOperatorRestore():
			const text = "the backup operator's backups are not read: with spec.backups in %s, the claim is " +
				"restored from Mainstay's own backups; without one, it starts empty"
			notes = append(notes, s.problem(object.CodeSubstituted, text, source.ClusterFile))
		case s.spec.VolumeName != "":
			notes = append(notes, s.problem(object.CodeNoEffect, "has no effect, because the claim names its volume"))
		}
	}
	return notes
}
