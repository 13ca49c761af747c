package kube

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// strictOrderedMeta is strictMeta for the workloads that others can wait for. It checks annotations instead of obj's.
func strictOrderedMeta(obj object.Object, annotations map[string]string) field.ErrorList {
	metadata := field.NewPath("metadata")
	targets, hasTargets := annotations[object.BeforeAnnotation]
	dependencies, hasDependencies := annotations[object.AfterAnnotation]
	if hasTargets || hasDependencies {
		annotations = maps.Clone(annotations)
		delete(annotations, object.BeforeAnnotation)
		delete(annotations, object.AfterAnnotation)
	}
	errs := validateReservedKeys(metadata, obj.GetLabels(), annotations)
	if why := targetsProblem(object.SplitList(targets)); hasTargets && why != "" {
		errs = append(errs, field.Forbidden(metadata.Child("annotations").Key(object.BeforeAnnotation), why))
	}
	if why := dependenciesProblem(obj, object.SplitList(dependencies)); hasDependencies && why != "" {
		errs = append(errs, field.Forbidden(metadata.Child("annotations").Key(object.AfterAnnotation), why))
	}
	return errs
}

func dependenciesProblem(obj object.Object, entries []string) string {
	var targets []string
	for _, entry := range entries {
		d, ok := object.ParseDependency(entry)
		if !ok {
			return "supports only the options :started, :optional and :restart" + gotSuffix(entry)
		}
		if d.Restart && !slices.Contains(object.RollingKinds(), object.KindOf(obj).Kind) {
			return "can have :restart only on these kinds: " + strings.Join(object.RollingKinds(), ", ")
		}
		targets = append(targets, d.Target())
	}
	return targetsProblem(targets)
}

// strictOrder checks the annotations that order a Job within a commit.
func strictOrder(annotations map[string]string) (errs field.ErrorList) {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if why := orderAnnotationProblem(key, annotations[key]); why != "" {
			errs = append(errs, field.Forbidden(field.NewPath("metadata", "annotations").Key(key), why))
		}
	}
	return errs
}

// orderAnnotationProblem returns why one annotation of a Job is invalid, or "" if it is valid.
func orderAnnotationProblem(key, value string) string {
	switch key {
	case object.ArgoHook:
		return hooksProblem(key, value, "PreSync, Sync or PostSync")
	case object.HelmHook:
		return hooksProblem(key, value, "pre-install, pre-upgrade, post-install or post-upgrade")
	case object.ArgoDeletePolicy:
		return deletePolicyProblem(value, "BeforeHookCreation", "HookSucceeded", "HookFailed")
	case object.HelmDeletePolicy:
		return deletePolicyProblem(value, "before-hook-creation", "hook-succeeded", "hook-failed")
	case object.ArgoWave, object.HelmWeight:
		if _, err := strconv.Atoi(strings.TrimSpace(value)); err != nil {
			return `must be a quoted integer, such as "-1"` + gotSuffix(value)
		}
		return ""
	}
	if strings.HasPrefix(key, object.ArgoHook) || strings.HasPrefix(key, object.HelmHook) {
		return "is a hook annotation that Mainstay does not support: remove it"
	}
	return ""
}

func targetsProblem(targets []string) string {
	if len(targets) == 0 {
		return "is empty: name a workload, such as Deployment/web, or remove it"
	}
	for _, target := range targets {
		kind, name, _ := strings.Cut(target, "/")
		if name == "" || strings.Contains(name, "/") {
			return "must list workloads in the same namespace as Kind/name, such as Deployment/web" + gotSuffix(target)
		}
		if !slices.Contains(object.OrderedKinds(), kind) {
			return "supports only these kinds: " + strings.Join(object.OrderedKinds(), ", ") + gotSuffix(kind)
		}
	}
	return ""
}

func hooksProblem(key, value, supported string) string {
	if len(object.SplitList(value)) == 0 {
		return "is empty: use " + supported + ", or remove it"
	}
	for _, hook := range object.UsedHooks(key, value) {
		if _, ok := object.HookPhase(key, hook); !ok {
			return fmt.Sprintf("hook %q is not supported: use %s, or remove the Job", display.Shorten(hook), supported)
		}
	}
	return ""
}

func deletePolicyProblem(value string, supported ...string) string {
	for _, policy := range object.SplitList(value) {
		if !slices.Contains(supported, policy) {
			const format = "delete policy %q is not supported: use one of %s"
			return fmt.Sprintf(format, display.Shorten(policy), strings.Join(supported, ", "))
		}
	}
	return ""
}
