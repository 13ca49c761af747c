package check

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Previews returns the check of spec.previews. whyNot says why the servers run no previews, or is "". That is only a
// note, so that a rebuild or a drill needs no further flag.
func Previews(whyNot string) Check {
	return func(c *manifest.Compilation) {
		checkPreviewLabel(c)
		all := c.Settings.Previews
		if len(all) == 0 {
			return
		}
		if whyNot != "" {
			c.Note(c.Cluster.FieldProblem(object.CodeNoEffect, "spec.previews", "has no effect: %s", whyNot))
		}
		reserveWebPorts(c, "previews")
		for i, spec := range all {
			dataFrom := all.Field(i) + ".dataFrom"
			noteMissingProject(c, all.Field(i)+".project", spec.Project)
			noteMissingProject(c, dataFrom, spec.DataFrom)
			if spec.DataFrom == spec.Project {
				const text = "gives the data of %s itself to the unreviewed code of each pull request: " +
					"name a staging project instead"
				c.Note(c.Cluster.FieldProblem(object.CodeSuspiciousValue, dataFrom, text, spec.Project))
			}
			reservePreviewNames(c, &spec)
		}
	}
}

func isPreview(d decode.Located) bool { return d.Application != nil && d.Application.IsPreview }

// checkPreviewLabel rejects manifests that were copied from a preview. The label would get their data deleted.
func checkPreviewLabel(c *manifest.Compilation) {
	for _, d := range c.All {
		if hasPreviewLabel(d.Object) && !isPreview(d) {
			const field = "metadata.labels[" + object.PreviewLabel + "]"
			c.Reject(d.FieldProblem(object.CodeInvalidValue, field, "marks the objects of previews: remove it"))
		}
	}
}

// hasPreviewLabel also looks at the templates that Pods and claims get their labels from.
func hasPreviewLabel(obj object.Object) bool {
	isLabeled := func(o metav1.Object) bool { return o.GetLabels()[object.PreviewLabel] != "" }
	if w := object.KindOf(obj).Workload; w != nil && isLabeled(w.Template(obj)) {
		return true
	}
	isMarked := func(claim corev1.PersistentVolumeClaim) bool { return isLabeled(&claim) }
	set, isSet := obj.(*appsv1.StatefulSet)
	return isLabeled(obj) || isSet && slices.ContainsFunc(set.Spec.VolumeClaimTemplates, isMarked)
}

func noteMissingProject(c *manifest.Compilation, field, name string) {
	id := decode.Identity{Kind: "Namespace", Name: name}
	if name != "" && !c.IsDeclared(id) && !c.Unparsed.MayDeclare(id.Kind, name) {
		c.Note(c.Cluster.FieldProblem(object.CodeUndeclaredReference, field, "names no project that is deployed"))
	}
}

func reservePreviewNames(c *manifest.Compilation, spec *object.PreviewsSpec) {
	const text = "names that begin with %s are reserved for previews: choose another one"
	for _, d := range c.All {
		if d.ID.Kind == "Namespace" && strings.HasPrefix(d.ID.Name, spec.Prefix()) {
			c.Reject(d.FieldProblem(object.CodeConflict, "metadata.name", text, spec.Prefix()))
		}
		for host, fields := range hostFields(d.Object) {
			if spec.HasHost(host) {
				c.Reject(d.FieldProblem(object.CodeConflict, fields[0], text, spec.Prefix()))
			}
		}
	}
}
