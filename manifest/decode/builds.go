package decode

import (
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// addBuild records the Secrets that a build needs.
func (f *Facts) addBuild(spec *object.ImageBuildSpec, v *yamltree.Value) {
	for i, secret := range spec.Secrets {
		ref := Reference{Kind: "Secret", Name: secret.SecretName, Key: secret.Key}
		ref.Field = fmt.Sprintf("spec.secrets[%d]", i)
		f.addReference(ref, "secretName", v)
	}
	f.addPullSecrets("spec.", spec.ImagePullSecrets, v)
}

// IsValid reports whether the object has passed decoding and validation.
func (d *Declaration) IsValid() bool { return d.valid }

// WithResolved returns a copy of an ImageBuild's declaration, with spec.resolved.
func (d *Declaration) WithResolved(resolved object.ResolvedBuild) *Declaration {
	changed, build := *d, d.Object.(*object.ImageBuild).DeepCopy()
	build.Spec.Resolved = resolved
	text, _ := json.Marshal(resolved) // it holds only text and numbers
	v := d.declaredValue()
	v.Get("spec").Set("resolved", yamltree.ParseJSON(text, new(yamltree.Problems))[0])
	changed.Object, changed.Declared = build, v.AppendJSON(nil)
	return &changed
}

// ImageUse is a container or a volume of a Pod spec that names an image.
type ImageUse struct {
	Image  *string
	Policy *corev1.PullPolicy

	list   string // the list in the Pod spec
	index  int
	fields [2]string // the paths of Image and Policy in the item
}

// ImageUses yields the images of an object. They point into it.
func ImageUses(obj object.Object) iter.Seq[ImageUse] {
	return func(yield func(ImageUse) bool) {
		spec, _ := object.PodSpec(obj)
		if spec == nil {
			return
		}
		containers := func(list string, all []corev1.Container) bool {
			for i := range all {
				fields := [2]string{"image", "imagePullPolicy"}
				if !yield(ImageUse{&all[i].Image, &all[i].ImagePullPolicy, list, i, fields}) {
					return false
				}
			}
			return true
		}
		if !containers("initContainers", spec.InitContainers) || !containers("containers", spec.Containers) {
			return
		}
		for i, v := range spec.Volumes {
			fields := [2]string{"image.reference", "image.pullPolicy"}
			if v.Image != nil && !yield(ImageUse{&v.Image.Reference, &v.Image.PullPolicy, "volumes", i, fields}) {
				return
			}
		}
	}
}

// Field returns the path of the image's name in obj.
func (u ImageUse) Field(obj object.Object) string { return u.path(obj, u.fields[0]) }

func (u ImageUse) path(obj object.Object, field string) string {
	_, spec := object.PodSpec(obj)
	return spec + "." + u.list + "[" + strconv.Itoa(u.index) + "]." + field
}

// WithBuiltImages returns a declaration in which each image is replaced with the result of built, unless that is "".
func (d *Declaration) WithBuiltImages(built func(ImageUse) string) *Declaration {
	var images []string
	for use := range ImageUses(d.Object) {
		images = append(images, built(use))
	}
	if strings.Join(images, "") == "" {
		return d
	}
	changed, v := *d, d.declaredValue()
	changed.Object = d.Object.DeepCopyObject().(object.Object)
	set := func(field, text string) {
		dot := strings.LastIndexByte(field, '.')
		if parent, _, found := v.Lookup(field[:dot]); found {
			parent.Set(field[dot+1:], yamltree.NewString(text, parent.Position))
		}
	}
	for use := range ImageUses(changed.Object) {
		if images[0] != "" {
			*use.Image, *use.Policy = images[0], corev1.PullIfNotPresent
			set(use.path(d.Object, use.fields[0]), *use.Image)
			set(use.path(d.Object, use.fields[1]), string(*use.Policy))
		}
		images = images[1:]
	}
	primeQuantities(changed.Object)
	changed.Declared = v.AppendJSON(nil)
	return &changed
}
