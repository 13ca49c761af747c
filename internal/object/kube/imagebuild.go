package kube

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxBuildTextBytes limits an inline Dockerfile, the arguments and the labels together. Each report of a build's
// progress stores a copy of them.
const maxBuildTextBytes = 64 << 10

func validateImageBuild(b *object.ImageBuild) field.ErrorList {
	errs := apivalidation.ValidateObjectMeta(&b.ObjectMeta, true, apivalidation.NameIsDNSSubdomain,
		field.NewPath("metadata"))
	at := field.NewPath("spec")
	return slices.Concat(errs,
		strictMeta(b),
		validateBuildImage(at.Child("image"), b.Spec.Image),
		validateBuildFiles(at, &b.Spec),
		validateBuildOptions(at, &b.Spec),
		validateBuildSecrets(at, &b.Spec))
}

func validateBuildImage(at *field.Path, image string) field.ErrorList {
	_, err := reference.ParseNormalizedNamed(image)
	switch {
	case image == "":
		return field.ErrorList{field.Required(at, "set the name by which containers use the image, such as web")}
	case err != nil || strings.Contains(image, "@") || object.IsBuiltImage(image):
		return field.ErrorList{field.Invalid(at, image, "must be an image name without a digest, such as web")}
	}
	return nil
}

func validateBuildFiles(at *field.Path, spec *object.ImageBuildSpec) (errs field.ErrorList) {
	if spec.Context == "" {
		errs = append(errs, field.Required(at.Child("context"), "set a directory of the repository, or . for its root"))
	}
	if path.IsAbs(spec.Context) {
		const detail = "must be a relative path, because only files in Git are built"
		errs = append(errs, field.Invalid(at.Child("context"), spec.Context, detail))
	}
	if path.IsAbs(spec.Dockerfile) {
		errs = append(errs, field.Invalid(at.Child("dockerfile"), spec.Dockerfile, "must be relative to the context"))
	}
	if spec.Dockerfile != "" && spec.DockerfileInline != "" {
		errs = append(errs, field.Forbidden(at.Child("dockerfile"), "the Dockerfile is also inline: remove one"))
	}
	return errs
}

func validateBuildOptions(at *field.Path, spec *object.ImageBuildSpec) field.ErrorList {
	errs := reservedKeyErrors(at.Child("labels"), spec.Labels)
	size := len(spec.DockerfileInline)
	for _, name := range slices.Sorted(maps.Keys(spec.Args)) {
		size += len(name) + len(spec.Args[name])
		if name == "" || strings.ContainsAny(name, "= \t\n") {
			errs = append(errs, field.Forbidden(at.Child("args"), "a name is empty, or has a space or =: correct it"))
		}
	}
	for name, value := range spec.Labels {
		size += len(name) + len(value)
	}
	if size > maxBuildTextBytes {
		const detail = "the inline Dockerfile, arguments and labels have more than 64 KiB: move some into files"
		errs = append(errs, field.Forbidden(at, detail))
	}
	return errs
}

func validateBuildSecrets(at *field.Path, spec *object.ImageBuildSpec) (errs field.ErrorList) {
	check := func(at *field.Path, value string, rule func(string) []string) {
		if value == "" {
			errs = append(errs, field.Required(at, ""))
		} else if problems := rule(value); len(problems) > 0 {
			errs = append(errs, field.Invalid(at, value, problems[0]))
		}
	}
	seen := map[string]bool{}
	for i, secret := range spec.Secrets {
		item := at.Child("secrets").Index(i)
		check(item.Child("id"), secret.ID, func(string) []string { return nil })
		check(item.Child("secretName"), secret.SecretName, validation.IsDNS1123Subdomain)
		check(item.Child("key"), secret.Key, validation.IsConfigMapKey)
		if seen[secret.ID] {
			errs = append(errs, field.Duplicate(item.Child("id"), secret.ID))
		}
		seen[secret.ID] = true
	}
	for i, secret := range spec.ImagePullSecrets {
		check(at.Child("imagePullSecrets").Index(i).Child("name"), secret.Name, validation.IsDNS1123Subdomain)
	}
	return errs
}
