package decode

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// AccountKind is the kind of service accounts.
const AccountKind = "ServiceAccount"

const automountField = "automountServiceAccountToken"

// AccountFacts describes how a Pod spec uses its ServiceAccount.
type AccountFacts struct {
	Name  string
	Field string // the field that names the account or, for the default account, requests a token
	Pos   yamltree.Position
}

// accountOf returns the facts of the Pod spec in obj, or nil if there is nothing to check. manifest still includes the
// fields that are dropped.
func accountOf(obj object.Object, manifest *yamltree.Value) *AccountFacts {
	spec, specPath := object.PodSpec(obj)
	if spec == nil {
		return nil
	}
	f := &AccountFacts{Name: podspec.AccountOf(spec), Field: specPath + ".serviceAccountName"}
	switch {
	case f.Name == podspec.DefaultAccount:
		if v, _, found := manifest.Lookup(specPath); !found || scalarText(v.Get(automountField)) != "true" {
			return nil
		}
		f.Field = specPath + "." + automountField
	case spec.ServiceAccountName == "":
		f.Field = specPath + ".serviceAccount"
	}
	_, f.Pos, _ = manifest.Lookup(f.Field)
	return f
}

// addPullSecrets records the pull Secrets of a ServiceAccount or a Pod spec.
func (f *Facts) addPullSecrets(prefix string, secrets []corev1.LocalObjectReference, v *yamltree.Value) {
	for i, ref := range secrets {
		field := fmt.Sprintf("%simagePullSecrets[%d]", prefix, i)
		f.addReference(Reference{Kind: "Secret", Name: ref.Name, Field: field, Pull: true}, "name", v)
	}
}

// AdmissionFacts is what the admission checks need to know about an object.
type AdmissionFacts struct {
	Relevant bool // see admission.NeedsCheck
	Stated   admission.StatedPriority
	Account  *AccountFacts // nil if there is nothing to check
}

// admissionOf returns the facts of obj. manifest still includes the fields that are dropped.
func admissionOf(obj object.Object, manifest *yamltree.Value) AdmissionFacts {
	f := AdmissionFacts{Relevant: admission.NeedsCheck(obj), Account: accountOf(obj, manifest)}
	if spec, specPath := object.PodSpec(obj); spec != nil {
		if v, _, found := manifest.Lookup(specPath); found {
			f.Stated.Priority = scalarText(v.Get("priority"))
			f.Stated.PreemptionPolicy = scalarText(v.Get("preemptionPolicy"))
		}
	}
	f.Relevant = f.Relevant || f.Stated != admission.StatedPriority{}
	return f
}

// scalarText returns a value as text. It is "" if the value is missing or null.
func scalarText(v *yamltree.Value) string {
	switch {
	case v == nil || v.Type == yamltree.Null:
		return ""
	case v.Type == yamltree.List || v.Type == yamltree.Object:
		return v.Type.String()
	}
	return v.Text
}

func (f *Facts) addPodSpec(specPath string, spec *corev1.PodSpec, v *yamltree.Value) {
	for ref := range podspec.References(spec) {
		if ref.Optional {
			continue
		}
		path, name := ref.Field()
		f.addReference(Reference{
			Kind:    ref.Kind,
			Name:    ref.Name,
			Key:     ref.Key,
			Field:   specPath + "." + path,
			Mounted: ref.Mounted,
			Item:    ref.IsItem(),
		}, name, v)
	}
	f.addPullSecrets(specPath+".", spec.ImagePullSecrets, v)
}
