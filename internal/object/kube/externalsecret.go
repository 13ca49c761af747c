package kube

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

	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// maxRemoteEntries limits the lists of an ExternalSecret or a store, and with them the requests of one refresh.
	maxRemoteEntries = 256
	// maxKeyPattern limits a regular expression and its replacement, in bytes.
	maxKeyPattern = 1024
)

var (
	externalSecretValidators = validators{create: onCreate(validateExternalSecret)}

	externalSecretPrinter = newPrinter(externalSecretCells,
		nameColumn,
		stringColumn("StoreType", "The kind of its store."),
		stringColumn("Store", "The name of its store."),
		stringColumn("Refresh Interval", "How often its values are fetched."),
		stringColumn("Status", "The result of the last refresh."),
		stringColumn("Ready", "Whether the last refresh succeeded."),
		stringColumn("Last Sync", "Time since the last successful refresh."),
		wide(stringColumn("Message", "The details of the last refresh.")))
)

func externalSecretCells(e *object.ExternalSecret) []any {
	lastSync := "<none>"
	if e.Status.RefreshTime != nil {
		lastSync = age(*e.Status.RefreshTime)
	}
	return []any{
		e.Name,
		e.Spec.SecretStoreRef.Kind,
		e.Spec.SecretStoreRef.Name,
		cmp.Or(e.Spec.RefreshInterval, &metav1.Duration{}).Duration.String(),
		cmp.Or(e.Ready().Reason, "Pending"),
		conditionCell(e.Status.Conditions, object.ConditionReady),
		lastSync,
		e.Ready().Message,
	}
}

func defaultExternalSecret(e *object.ExternalSecret) {
	spec := &e.Spec
	spec.SecretStoreRef.Kind = cmp.Or(spec.SecretStoreRef.Kind, object.SecretStoreKind)
	spec.RefreshPolicy = cmp.Or(spec.RefreshPolicy, object.RefreshPeriodic)
	spec.RefreshInterval = cmp.Or(spec.RefreshInterval, &metav1.Duration{Duration: object.DefaultRefreshInterval})
	spec.Target.CreationPolicy = cmp.Or(spec.Target.CreationPolicy, object.CreationOwner)
	spec.Target.DeletionPolicy = cmp.Or(spec.Target.DeletionPolicy, object.DeletionRetain)
}

// externalValidator collects the validation errors of the kinds that come from other tools.
type externalValidator struct{ errs field.ErrorList }

// newExternalValidator starts the validation of an object by checking its metadata.
func newExternalValidator(obj object.Object) *externalValidator {
	namespaced, at := object.KindOf(obj).Namespaced, field.NewPath("metadata")
	errs := apivalidation.ValidateObjectMetaAccessor(obj, namespaced, apivalidation.NameIsDNSSubdomain, at)
	return &externalValidator{append(errs, strictMeta(obj)...)}
}

func (v *externalValidator) add(errs ...*field.Error) { v.errs = append(v.errs, errs...) }

func (v *externalValidator) require(at *field.Path, value string) {
	if value == "" {
		v.add(field.Required(at, ""))
	}
}

// checkName checks that a value is set, and that it passes rule.
func (v *externalValidator) checkName(at *field.Path, value string, rule func(string) []string) {
	v.require(at, value)
	if complaints := rule(value); value != "" && len(complaints) > 0 {
		v.add(field.Invalid(at, value, complaints[0]))
	}
}

// checkOneOf checks that exactly one of the named fields is set.
func (v *externalValidator) checkOneOf(at *field.Path, isSet map[string]bool) {
	names := slices.Sorted(maps.Keys(isSet))
	set := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isSet[name] })
	if len(set) == 0 {
		v.add(field.Required(at, "set "+strings.Join(names, " or ")))
	} else if len(set) > 1 {
		v.add(field.Forbidden(at.Child(set[1]), "cannot be combined with "+set[0]+": remove one of them"))
	}
}

// fits reports whether a list is within the limit, and adds an error otherwise.
func (v *externalValidator) fits(at *field.Path, length int) bool {
	if length > maxRemoteEntries {
		v.add(field.TooMany(at, length, maxRemoteEntries))
	}
	return length <= maxRemoteEntries
}

func (v *externalValidator) checkRegexp(at *field.Path, pattern string) {
	if len(pattern) > maxKeyPattern {
		v.add(field.TooLong(at, "", maxKeyPattern))
	} else if _, err := regexp.Compile(pattern); err != nil {
		v.add(field.Invalid(at, pattern, "must be a regular expression in Go's syntax"))
	}
}

func validateExternalSecret(e *object.ExternalSecret) field.ErrorList {
	v, at := newExternalValidator(e), field.NewPath("spec")
	v.checkName(at.Child("secretStoreRef", "name"), e.Spec.SecretStoreRef.Name, validation.IsDNS1123Subdomain)
	if d := e.Spec.RefreshInterval; d != nil && d.Duration != 0 && d.Duration < time.Second {
		v.add(field.Invalid(at.Child("refreshInterval"), d.Duration.String(), "must be at least 1s, or 0s for never"))
	}
	v.checkTarget(at.Child("target"), &e.Spec.Target)
	if len(e.Spec.Data)+len(e.Spec.DataFrom) == 0 {
		v.add(field.Required(at.Child("data"), "set data or dataFrom"))
	}
	if !v.fits(at.Child("data"), len(e.Spec.Data)) || !v.fits(at.Child("dataFrom"), len(e.Spec.DataFrom)) {
		return v.errs
	}
	for i, entry := range e.Spec.Data {
		v.checkName(at.Child("data").Index(i).Child("secretKey"), entry.SecretKey, validation.IsConfigMapKey)
		v.require(at.Child("data").Index(i).Child("remoteRef", "key"), entry.RemoteRef.Key)
	}
	for i := range e.Spec.DataFrom {
		v.checkDataFrom(at.Child("dataFrom").Index(i), &e.Spec.DataFrom[i])
	}
	return v.errs
}

func (v *externalValidator) checkTarget(at *field.Path, target *object.SecretTarget) {
	if target.Name != "" {
		v.checkName(at.Child("name"), target.Name, validation.IsDNS1123Subdomain)
	}
	template := target.Template
	if template == nil {
		return
	}
	at = at.Child("template")
	if template.Type == corev1.SecretTypeServiceAccountToken {
		v.add(field.Forbidden(at.Child("type"), "tokens are not kept in Secrets: use the type Opaque"))
	}
	v.add(validateReservedKeys(at.Child("metadata"), template.Metadata.Labels, template.Metadata.Annotations)...)
	labels, annotations := at.Child("metadata", "labels"), at.Child("metadata", "annotations")
	if v.isPlainText(labels, template.Metadata.Labels) {
		v.add(metavalidation.ValidateLabels(template.Metadata.Labels, labels)...)
	}
	if v.isPlainText(annotations, template.Metadata.Annotations) {
		v.add(apivalidation.ValidateAnnotations(template.Metadata.Annotations, annotations)...)
	}
	for _, key := range slices.Sorted(maps.Keys(template.Data)) {
		v.checkName(at.Child("data").Key(key), key, validation.IsConfigMapKey)
	}
}

// isPlainText reports whether labels or annotations have no template, and adds an error otherwise. Metadata is not
// secret, so no fetched value may end up there.
func (v *externalValidator) isPlainText(at *field.Path, entries map[string]string) bool {
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		if strings.Contains(entries[key], "{{") {
			const text = "cannot be a template, because the API shows metadata: write plain text"
			v.add(unsupportedField(at.Key(key), text))
			return false
		}
	}
	return true
}

func (v *externalValidator) checkDataFrom(at *field.Path, from *object.RemoteValues) {
	v.checkOneOf(at, map[string]bool{"extract": from.Extract != nil, "find": from.Find != nil})
	if from.Extract != nil {
		v.require(at.Child("extract", "key"), from.Extract.Key)
	}
	if from.Find != nil {
		v.checkRegexp(at.Child("find", "name", "regexp"), from.Find.Name.Regexp)
	}
	if !v.fits(at.Child("rewrite"), len(from.Rewrite)) {
		return
	}
	for i, rewrite := range from.Rewrite {
		at := at.Child("rewrite").Index(i)
		v.checkOneOf(at, map[string]bool{"regexp": rewrite.Regexp != nil, "transform": rewrite.Transform != nil})
		if rewrite.Regexp == nil {
			continue
		}
		v.checkRegexp(at.Child("regexp", "source"), rewrite.Regexp.Source)
		if len(rewrite.Regexp.Target) > maxKeyPattern {
			v.add(field.TooLong(at.Child("regexp", "target"), "", maxKeyPattern))
		}
	}
}
