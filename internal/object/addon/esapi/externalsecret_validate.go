package esapi

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

type validator struct{ *addon.Validator }

// maxKeyPattern limits a regular expression and its replacement, in bytes.
const maxKeyPattern = 1024

func defaultExternalSecret(obj addon.Object) {
	spec := &obj.(*ExternalSecret).Spec
	spec.SecretStoreRef.Kind = cmp.Or(spec.SecretStoreRef.Kind, SecretStoreKind)
	spec.RefreshPolicy = cmp.Or(spec.RefreshPolicy, RefreshPeriodic)
	spec.RefreshInterval = cmp.Or(spec.RefreshInterval, &metav1.Duration{Duration: DefaultRefreshInterval})
	spec.Target.CreationPolicy = cmp.Or(spec.Target.CreationPolicy, CreationOwner)
	spec.Target.DeletionPolicy = cmp.Or(spec.Target.DeletionPolicy, DeletionRetain)
	if template := spec.Target.Template; template != nil {
		template.EngineVersion = cmp.Or(template.EngineVersion, "v2")
		template.MergePolicy = cmp.Or(template.MergePolicy, "Replace")
	}
}

func (v validator) checkRegexp(at *field.Path, pattern string) {
	if len(pattern) > maxKeyPattern {
		v.Add(field.TooLong(at, "", maxKeyPattern))
	} else if _, err := regexp.Compile(pattern); err != nil {
		v.Add(field.Invalid(at, pattern, "must be a regular expression in Go's syntax"))
	}
}

func validateExternalSecret(base *addon.Validator, obj addon.Object) {
	e := obj.(*ExternalSecret)
	v, at := validator{base}, field.NewPath("spec")
	v.CheckName(at.Child("secretStoreRef", "name"), e.Spec.SecretStoreRef.Name, validation.IsDNS1123Subdomain)
	if d := e.Spec.RefreshInterval; d != nil && d.Duration != 0 && d.Duration < time.Second {
		v.Add(field.Invalid(at.Child("refreshInterval"), d.Duration.String(), "must be at least 1s, or 0s for never"))
	}
	v.checkTarget(at.Child("target"), &e.Spec.Target)
	if len(e.Spec.Data)+len(e.Spec.DataFrom) == 0 {
		v.Add(field.Required(at.Child("data"), "set data or dataFrom"))
	}
	if !v.Fits(at.Child("data"), len(e.Spec.Data)) || !v.Fits(at.Child("dataFrom"), len(e.Spec.DataFrom)) {
		return
	}
	for i, entry := range e.Spec.Data {
		v.CheckName(at.Child("data").Index(i).Child("secretKey"), entry.SecretKey, validation.IsConfigMapKey)
		v.Require(at.Child("data").Index(i).Child("remoteRef", "key"), entry.RemoteRef.Key)
	}
	for i := range e.Spec.DataFrom {
		v.checkDataFrom(at.Child("dataFrom").Index(i), &e.Spec.DataFrom[i])
	}
}

func (v validator) checkTarget(at *field.Path, target *SecretTarget) {
	if target.Name != "" {
		v.CheckName(at.Child("name"), target.Name, validation.IsDNS1123Subdomain)
	}
	template := target.Template
	if template == nil {
		return
	}
	at = at.Child("template")
	if template.Type == corev1.SecretTypeServiceAccountToken {
		v.Add(field.Forbidden(at.Child("type"), "tokens are not kept in Secrets: use the type Opaque"))
	}
	v.Add(v.ReservedKeys(at.Child("metadata"), template.Metadata.Labels, template.Metadata.Annotations)...)
	labels, annotations := at.Child("metadata", "labels"), at.Child("metadata", "annotations")
	if v.isPlainText(labels, template.Metadata.Labels) {
		v.Add(metavalidation.ValidateLabels(template.Metadata.Labels, labels)...)
	}
	if v.isPlainText(annotations, template.Metadata.Annotations) {
		v.Add(apivalidation.ValidateAnnotations(template.Metadata.Annotations, annotations)...)
	}
	for _, key := range slices.Sorted(maps.Keys(template.Data)) {
		v.CheckName(at.Child("data").Key(key), key, validation.IsConfigMapKey)
	}
}

// isPlainText reports whether labels or annotations have no template, and adds an error otherwise. Metadata is not
// secret, so no fetched value may end up there.
func (v validator) isPlainText(at *field.Path, entries map[string]string) bool {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if strings.Contains(entries[key], "{{") {
			const text = "cannot be a template, because the API shows metadata: write plain text"
			v.Add(v.Unsupported(at.Key(key), text))
			return false
		}
	}
	return true
}

func (v validator) checkDataFrom(at *field.Path, from *RemoteValues) {
	v.CheckOneOf(at, map[string]bool{"extract": from.Extract != nil, "find": from.Find != nil})
	if from.Extract != nil {
		v.Require(at.Child("extract", "key"), from.Extract.Key)
	}
	if from.Find != nil {
		v.checkRegexp(at.Child("find", "name", "regexp"), from.Find.Name.Regexp)
	}
	if !v.Fits(at.Child("rewrite"), len(from.Rewrite)) {
		return
	}
	for i, rewrite := range from.Rewrite {
		at := at.Child("rewrite").Index(i)
		v.CheckOneOf(at, map[string]bool{"regexp": rewrite.Regexp != nil, "transform": rewrite.Transform != nil})
		if rewrite.Regexp == nil {
			continue
		}
		v.checkRegexp(at.Child("regexp", "source"), rewrite.Regexp.Source)
		if len(rewrite.Regexp.Target) > maxKeyPattern {
			v.Add(field.TooLong(at.Child("regexp", "target"), "", maxKeyPattern))
		}
	}
}
