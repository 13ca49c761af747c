package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"
	standards "k8s.io/pod-security-admission/policy"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

const labelPrefix = "pod-security.kubernetes.io/"

// modes are the Pod Security modes that a namespace's labels can set. Only enforce rejects commits.
var modes = []string{"enforce", "warn", "audit"}

var evaluator = sync.OnceValue(func() standards.Evaluator {
	e, err := standards.NewEvaluator(standards.DefaultChecks(), nil)
	if err != nil {
		panic(fmt.Sprintf("policy: Kubernetes' own checks are invalid: %v", err))
	}
	return e
})

// namespaceLabelProblems reports the Pod Security labels of a namespace that are invalid.
func namespaceLabelProblems(d decode.Located) (problems []Violation) {
	if _, ok := d.Object.(*corev1.Namespace); !ok {
		return nil
	}
	labels := withoutEncrypted(d).GetLabels()
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if why := labelProblem(key, labels[key]); why != "" {
			field := "metadata.labels[" + key + "]"
			problems = append(problems, Violation{Code: object.CodePodSecurity, Field: field, Message: why})
		}
	}
	return problems
}

func labelProblem(key, value string) string {
	name, ours := strings.CutPrefix(key, labelPrefix)
	if !ours {
		return ""
	}
	mode, isVersion := strings.CutSuffix(name, "-version")
	_, levelErr := api.ParseLevel(value)
	_, versionErr := api.ParseVersion(value)
	switch {
	case !slices.Contains(modes, mode):
		return "is not a Pod Security label: use enforce, warn or audit, or one of them with -version"
	case value == blank:
		return "must not be encrypted"
	case isVersion && versionErr != nil:
		return "must be latest, or a Kubernetes version such as v1.36"
	case !isVersion && levelErr != nil:
		return "must be privileged, baseline or restricted"
	}
	return ""
}

// standard is a level of the Pod Security Standards that applies to a namespace.
type standard struct {
	api.LevelVersion
	mode string // enforce, warn or audit; "" for the servers' minimum
}

// origin says which label or flag requires the standard.
func (s standard) origin() string {
	switch s.mode {
	case "":
		return "the servers enforce Pod Security level " + string(s.Level)
	case modes[0]:
		return "the namespace enforces Pod Security level " + string(s.Level)
	}
	return fmt.Sprintf("the namespace's %s label requests Pod Security level %s", s.mode, s.Level)
}

// subject identifies the level and its origin.
func (s standard) subject() string {
	switch s.mode {
	case "":
		return "--pod-security " + string(s.Level)
	case modes[0]:
		return string(s.Level)
	}
	return s.mode + " " + string(s.Level)
}

func (s standard) remark(v violation) Violation {
	return Violation{
		Code:    object.CodePodSecurity,
		Subject: s.subject(),
		Field:   v.field,
		Message: v.advice + ": " + s.origin(),
		IsNote:  s.mode != "" && s.mode != modes[0],
	}
}

// standardsOf returns the standards of a namespace, the enforced ones first. It skips invalid labels.
func (r *run) standardsOf(namespace string) (all []standard) {
	if r.Minimum.appliesTo(namespace) {
		all = append(all, r.Minimum.standard())
	}
	labels := r.namespace(namespace).Labels
	for _, mode := range modes {
		level := api.Level(labels[labelPrefix+mode])
		if level != api.LevelBaseline && level != api.LevelRestricted {
			continue
		}
		version, _ := api.ParseVersion(labels[labelPrefix+mode+"-version"]) // without a valid label, it is the latest
		s := standard{api.LevelVersion{Level: level, Version: version}, mode}
		if !slices.ContainsFunc(all, func(earlier standard) bool { return earlier.LevelVersion == s.LevelVersion }) {
			all = append(all, s)
		}
	}
	return all
}

// templateOf returns an object's Pod or Pod template, and the prefix of its fields in the object. It returns nil for
// other kinds.
func templateOf(obj object.Object, kind object.Kind) (*corev1.PodTemplateSpec, string) {
	if o, ok := obj.(*corev1.PodTemplate); ok {
		return &o.Template, "template."
	}
	return (&decode.Declaration{Object: obj, Kind: kind}).PodTemplate()
}

// podSecurity returns one note for each field of an object that violates a standard of its namespace.
func (r *run) podSecurity(d decode.Located) (remarks []Violation) {
	if pod, _ := templateOf(d.Object, d.Kind); pod == nil {
		return nil
	}
	seen, find := map[string]bool{}, violationsOf
	if d.IsFromCompose() {
		find = composeViolations
	}
	for _, s := range r.standardsOf(d.ID.Namespace) {
		for _, v := range find(d, s.LevelVersion) {
			remarks = appendNew(remarks, seen, s.remark(v))
		}
	}
	return remarks
}

// violation is a field that a standard does not allow, and the value that would pass.
type violation struct{ field, advice string }

// violationsOf returns the violations in an object's Pod. Kubernetes' results name no fields. So if the Pod fails, each
// of its settings is tried on its own, in a Pod that otherwise passes.
func violationsOf(d decode.Located, level api.LevelVersion) (all []violation) {
	for _, field := range d.Encrypted {
		if slices.ContainsFunc(field.Path, isSecuritySetting) {
			all = append(all, violation{apifield.Join(field.Path), "must not be encrypted"})
		}
	}
	pod, prefix := templateOf(withoutEncrypted(d), d.Kind)
	options := optionViolations(level, pod, prefix)
	reasons := failedChecks(level, pod)
	if len(reasons) == 0 {
		return append(all, options...)
	}
	for _, s := range settingsOf(pod) {
		if len(failedChecks(level, s.alone())) > 0 {
			all = append(all, violation{prefix + s.field, s.adviceFor(level.Level)})
		}
	}
	if len(all) == 0 { // a field that only a PodTemplate may have, or a check of a newer Kubernetes
		all = append(all, violation{prefix + "spec", "must not use " + strings.Join(reasons, ", ")})
	}
	return append(all, options...)
}

// isSecuritySetting reports whether encrypting a field, or one below it, could hide a violation.
func isSecuritySetting(name string) bool {
	return slices.Contains([]string{"securityContext", "hostNetwork", "hostPID", "hostIPC", "hostPort"}, name) ||
		dockeropts.IsDockerOption(name)
}

// failedChecks returns the reasons for which a standard forbids a Pod.
func failedChecks(level api.LevelVersion, pod *corev1.PodTemplateSpec) (reasons []string) {
	for _, result := range evaluator().EvaluatePod(level, &pod.ObjectMeta, &pod.Spec) {
		if !result.Allowed {
			reasons = append(reasons, result.ForbiddenReason)
		}
	}
	// Kubernetes allows every Localhost profile, but Docker takes this name to mean no profile.
	unconfined := func(p *corev1.AppArmorProfile) bool {
		return p != nil && p.LocalhostProfile != nil && *p.LocalhostProfile == "unconfined"
	}
	found := pod.Spec.SecurityContext != nil && unconfined(pod.Spec.SecurityContext.AppArmorProfile)
	for _, c := range containersOf(&pod.Spec) {
		found = found || c.SecurityContext != nil && unconfined(c.SecurityContext.AppArmorProfile)
	}
	if found {
		reasons = append(reasons, "the AppArmor profile unconfined")
	}
	return reasons
}

// MeetsBaseline reports whether a Pod has no access to its node, by the Pod Security Standard of that name.
func MeetsBaseline(pod *corev1.PodTemplateSpec) bool {
	level := api.LevelVersion{Level: api.LevelBaseline, Version: api.LatestVersion()}
	return len(failedChecks(level, pod)) == 0 && len(optionViolations(level, pod, "")) == 0
}
