package argo

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type kustomizeSpec struct {
	NamePrefix                *yamltree.Value   `json:"namePrefix"`
	NameSuffix                *yamltree.Value   `json:"nameSuffix"`
	Namespace                 *yamltree.Value   `json:"namespace"`
	Images                    []*yamltree.Value `json:"images"`
	Replicas                  *yamltree.Value   `json:"replicas"`
	Patches                   *yamltree.Value   `json:"patches"`
	Components                *yamltree.Value   `json:"components"`
	CommonLabels              *yamltree.Value   `json:"commonLabels"`
	CommonAnnotations         *yamltree.Value   `json:"commonAnnotations"`
	CommonAnnotationsEnvsubst bool              `json:"commonAnnotationsEnvsubst"`
	LabelWithoutSelector      bool              `json:"labelWithoutSelector"`
	LabelIncludeTemplates     bool              `json:"labelIncludeTemplates"`
	ForceCommonLabels         bool              `json:"forceCommonLabels"` // labels always replace those of the file
	ForceCommonAnnotations    bool              `json:"forceCommonAnnotations"`
	IgnoreMissingComponents   bool              `json:"ignoreMissingComponents"`
	Version                   string            `json:"version"`
	KubeVersion               string            `json:"kubeVersion"`
	APIVersions               []string          `json:"apiVersions"`
}

// kustomization returns the unit of a directory with a kustomization.
func (b *builder) kustomization(
	ctx context.Context, src sourceSpec, repository *source.Repository, dir string,
) ([]source.Unit, error) {
	field := src.field + ".kustomize."
	b.report.NoEffect("Mainstay has its own kustomize", field+"version")
	b.report.NoEffect("set it in helmCharts", field+"kubeVersion", field+"apiVersions")
	b.report.NoEffect("every component must exist", field+"ignoreMissingComponents")
	overlay := kustomize.Overlay{At: b.object.Place(src.field + ".path"), Repository: repository, Dir: dir}
	overlay.Fields = b.object.With(nil)
	if src.Kustomize != nil {
		overlay.Fields.Value = b.kustomizeFields(src)
	}
	unit, err := b.Kustomize.Overlay(ctx, b.scope, overlay)
	if err != nil {
		return nil, err
	}
	namespace := b.spec.Destination.Namespace
	inNamespace := func(doc source.Document) (source.Document, []object.Problem) {
		doc.Namespace = cmp.Or(namespace, doc.Namespace)
		return doc, nil
	}
	return []source.Unit{source.Transform(unit, "namespace "+namespace, inNamespace)}, nil
}

// kustomizeFields returns the settings of a source as the fields of a kustomization.
func (b *builder) kustomizeFields(src sourceSpec) *yamltree.Value {
	spec := src.Kustomize
	_, pos, _ := b.object.Value.Lookup(src.field + ".kustomize")
	fields := &yamltree.Value{Type: yamltree.Object, Position: pos}
	set := func(name string, v *yamltree.Value) {
		if v != nil {
			fields.Set(name, v)
		}
	}
	substitute := func(text string) string { return b.substitute(src, src.field+".kustomize", text) }
	set("namePrefix", spec.NamePrefix)
	set("nameSuffix", spec.NameSuffix)
	set("namespace", spec.Namespace)
	set("replicas", withNumericCounts(spec.Replicas))
	set("patches", spec.Patches)
	set("components", spec.Components)
	if set("commonAnnotations", spec.CommonAnnotations); spec.CommonAnnotationsEnvsubst {
		set("commonAnnotations", mapStrings(spec.CommonAnnotations, substitute))
	}
	if labels := mapStrings(spec.CommonLabels, substitute); labels != nil {
		entry := &yamltree.Value{Type: yamltree.Object, Position: labels.Position}
		entry.Set("pairs", labels)
		entry.Set("includeSelectors", boolAt(!spec.LabelWithoutSelector, labels.Position))
		entry.Set("includeTemplates", boolAt(spec.LabelIncludeTemplates, labels.Position))
		set("labels", &yamltree.Value{Type: yamltree.List, Position: labels.Position, Items: []*yamltree.Value{entry}})
	}
	images := &yamltree.Value{Type: yamltree.List, Position: pos}
	for _, image := range spec.Images {
		if image != nil {
			images.Items = append(images.Items, imageEntry(substitute(image.Text), image.Position))
		}
	}
	if len(images.Items) > 0 {
		set("images", images)
	}
	return fields
}

func boolAt(value bool, pos yamltree.Position) *yamltree.Value {
	return &yamltree.Value{Type: yamltree.Bool, Text: fmt.Sprint(value), Position: pos}
}

// withNumericCounts converts counts that are written as text, which Argo CD allows.
func withNumericCounts(replicas *yamltree.Value) *yamltree.Value {
	replicas = mapStrings(replicas, func(text string) string { return text })
	for _, item := range cmp.Or(replicas, &yamltree.Value{}).Items {
		count := item.Get("count")
		if _, err := strconv.Atoi(yamltree.StringOf(count)); err == nil {
			count.Type = yamltree.Number
		}
	}
	return replicas
}

// imageEntry converts an argument of `kustomize edit set image`: [NAME=]IMAGE[:TAG][@DIGEST].
func imageEntry(text string, pos yamltree.Position) *yamltree.Value {
	name, image, isRenamed := strings.Cut(text, "=")
	if !isRenamed {
		image = name
	}
	image, digest, _ := strings.Cut(image, "@")
	tag := strings.TrimPrefix(image[len(object.ImageName(image)):], ":")
	image = object.ImageName(image)
	if !isRenamed {
		name, image = image, ""
	}
	entry := &yamltree.Value{Type: yamltree.Object, Position: pos}
	for _, field := range [][2]string{{"name", name}, {"newName", image}, {"newTag", tag}, {"digest", digest}} {
		if field[1] != "" && field[1] != "*" {
			entry.Set(field[0], yamltree.NewString(field[1], pos))
		}
	}
	return entry
}

// mapStrings returns a deep copy of v, in which change has replaced each string and each key. v may be nil.
func mapStrings(v *yamltree.Value, change func(string) string) *yamltree.Value {
	if v == nil {
		return nil
	}
	return v.Map(func(v *yamltree.Value) {
		if v.Type == yamltree.String {
			v.Text = change(v.Text)
		}
		for i := range v.Keys {
			v.Keys[i].Name = change(v.Keys[i].Name)
		}
	})
}
