package decode

import (
	"fmt"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// knownKinds need no CustomResourceDefinition in the tree. A kind is written as Kind, Kind/plural or
// Kind/plural/short-names.
var knownKinds = []struct{ group, versions, kinds string }{
	{"kustomize.toolkit.fluxcd.io", "v1 v1beta2 v1beta1", "Kustomization/kustomizations/ks"},
	{"helm.toolkit.fluxcd.io", "v2 v2beta2 v2beta1", "HelmRelease/helmreleases/hr"},
	{"source.toolkit.fluxcd.io", "v1 v1beta2 v1beta1", "GitRepository/gitrepositories/gitrepo Bucket " +
		"HelmRepository/helmrepositories/helmrepo OCIRepository/ocirepositories/ocirepo HelmChart ExternalArtifact"},
	{"source.extensions.fluxcd.io", "v1beta1", "ArtifactGenerator"},
	{"notification.toolkit.fluxcd.io", "v1 v1beta3 v1beta2 v1beta1", "Alert Provider Receiver"},
	{"image.toolkit.fluxcd.io", "v1 v1beta2 v1beta1 v1alpha2 v1alpha1",
		"ImagePolicy/imagepolicies ImageRepository/imagerepositories ImageUpdateAutomation"},
	{"fluxcd.controlplane.io", "v1", "FluxInstance FluxReport ResourceSet ResourceSetInputProvider"},
	{"argoproj.io", "v1alpha1",
		"Application/applications/app,apps ApplicationSet/applicationsets/appset,appsets AppProject"},
	{"monitoring.coreos.com", "v1", "ServiceMonitor/servicemonitors/smon PodMonitor/podmonitors/pmon " +
		"PrometheusRule/prometheusrules/promrule Probe"},
	{"monitoring.coreos.com", "v1alpha1 v1beta1", "ScrapeConfig AlertmanagerConfig"},
}

// knownDefinitions returns a function for each of knownKinds that returns its definition.
var knownDefinitions = sync.OnceValue(func() map[schema.GroupKind]func() *Declaration {
	all := map[schema.GroupKind]func() *Declaration{}
	for _, known := range knownKinds {
		for entry := range strings.FieldsSeq(known.kinds) {
			kind, _, _ := strings.Cut(entry, "/")
			all[schema.GroupKind{Group: known.group, Kind: kind}] = sync.OnceValue(func() *Declaration {
				return decodeSupplied(definitionText(known.group, known.versions, entry))
			})
		}
	}
	return all
})

// IsReadByMainstay reports whether Mainstay itself acts on the objects of a definition, such as
// helmreleases.helm.toolkit.fluxcd.io.
func IsReadByMainstay(definition string) bool {
	plural, group, _ := strings.Cut(definition, ".")
	for kind, known := range knownDefinitions() {
		if kind.Group == group && known().Object.(*object.Definition).Spec.Names.Plural == plural {
			isMonitor := kind.Kind == "ServiceMonitor" || kind.Kind == "PodMonitor" // their targets are served
			return isMonitor || source.IsToolKind(group, kind.Kind) && OperatorEffect(group, kind.Kind) == ""
		}
	}
	return false
}

// definitionText returns a definition that accepts any fields. entry is a word of knownKinds.
func definitionText(group, versions, entry string) string {
	names := strings.Split(entry, "/")
	if len(names) == 1 {
		names = append(names, strings.ToLower(entry)+"s")
	}
	shortNames := ""
	if len(names) > 2 {
		shortNames = ", shortNames: [" + names[2] + "]"
	}
	text := fmt.Sprintf(`apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]s.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {plural: %[1]s, kind: %[3]s%[4]s}
  versions:
`, names[1], group, names[0], shortNames)
	for i, version := range strings.Fields(versions) {
		text += fmt.Sprintf("  - {name: %s, served: true, storage: %t, schema: {openAPIV3Schema: "+
			"{type: object, x-kubernetes-preserve-unknown-fields: true}}}\n", version, i == 0)
	}
	return text
}

// KnownDefinition returns the definition that Mainstay supplies for the kind of a candidate, if it has one. The
// definition is located at the candidate.
func KnownDefinition(candidate Located) (Located, bool) {
	definition := knownDefinitions()[candidate.Header().GroupKind()]
	if definition == nil {
		return Located{}, false
	}
	return locateSupplied(definition(), candidate.Place()), true
}

// Supply returns an object that no file declares, located at the cause of its existence. It returns false if the
// manifest is invalid.
func Supply(manifest string, cause source.Place) (Located, bool) {
	d := decodeSupplied(manifest)
	if d == nil {
		return Located{}, false
	}
	return locateSupplied(d, cause), true
}

func decodeSupplied(manifest string) *Declaration {
	var d Decoder
	file := &source.File{Text: []byte(manifest), Parse: yamltree.ParseYAML}
	for _, v := range file.Parse(file.Text, &d.Problems) {
		d.Decode(source.Document{Value: v, File: file})
	}
	if len(d.Problems.List) > 0 || len(d.declarations) != 1 {
		return nil
	}
	return &d.declarations[0]
}

func locateSupplied(d *Declaration, cause source.Place) Located {
	located := *d
	located.File = &source.File{Text: d.File.Text, Parse: d.File.Parse, Renderer: suppliedAt{source.Fixed(cause)}}
	return Located{Declaration: &located}
}

// IsSupplied reports whether Mainstay has supplied the object, so that no file declares it.
func (d *Declaration) IsSupplied() bool {
	_, ok := d.File.Renderer.(suppliedAt)
	return ok
}

// suppliedAt is the source.Renderer of a supplied object.
type suppliedAt struct{ source.Fixed }

// WithMetadataOf returns d with the labels and annotations of another object that it does not have itself.
func (d *Declaration) WithMetadataOf(other object.Object) *Declaration {
	merged := *d
	merged.Object = d.Object.DeepCopyObject().(object.Object)
	merged.Object.SetLabels(labels.Merge(other.GetLabels(), d.Object.GetLabels()))
	merged.Object.SetAnnotations(labels.Merge(other.GetAnnotations(), d.Object.GetAnnotations()))
	declared := yamltree.ParseJSON(d.Declared, new(yamltree.Problems))[0]
	for key := range other.GetLabels() {
		declared = declared.WithMetadata("labels", key, merged.Object.GetLabels()[key])
	}
	for key := range other.GetAnnotations() {
		declared = declared.WithMetadata("annotations", key, merged.Object.GetAnnotations()[key])
	}
	merged.Declared = declared.AppendJSON(nil)
	return &merged
}
