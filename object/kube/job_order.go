package kube

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/object"
)

// strictOrder checks the annotations that order a Job within a commit.
func strictOrder(annotations map[string]string) (errs field.ErrorList) {
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if why := checkOrder(key, annotations[key]); why != "" {
			errs = append(errs, field.Forbidden(field.NewPath("metadata", "annotations").Key(key), why))
		}
	}
	return errs
}

// checkOrder returns what is wrong with one annotation of a Job, or "".
func checkOrder(key, value string) string {
	switch key {
	case object.BeforeAnnotation:
		return checkTargets(object.SplitList(value))
	case object.ArgoHook:
		return checkHooks(key, value, "PreSync, Sync or PostSync")
	case object.HelmHook:
		return checkHooks(key, value, "pre-install, pre-upgrade, post-install or post-upgrade")
	case object.ArgoDeletePolicy:
		return checkPolicies(value, "BeforeHookCreation", "HookSucceeded", "HookFailed")
	case object.HelmDeletePolicy:
		return checkPolicies(value, "before-hook-creation", "hook-succeeded", "hook-failed")
	case object.ArgoWave, object.HelmWeight:
		if _, err := strconv.Atoi(strings.TrimSpace(value)); err != nil {
			return `must be a whole number in quotes, such as "-1"` + got(value)
		}
		return ""
	}
	if strings.HasPrefix(key, object.ArgoHook) || strings.HasPrefix(key, object.HelmHook) {
		return "is a hook annotation that Mainstay does not support: remove it"
	}
	return ""
}

func checkTargets(targets []string) string {
	if len(targets) == 0 {
		return "is empty: name a workload, such as Deployment/web, or remove it"
	}
	for _, target := range targets {
		kind, name, _ := strings.Cut(target, "/")
		if name == "" || strings.Contains(name, "/") {
			return "must list workloads of the Job's namespace as Kind/name, such as Deployment/web" + got(target)
		}
		if !slices.Contains(object.OrderedKinds(), kind) {
			return "can only hold back these kinds: " + strings.Join(object.OrderedKinds(), ", ") + got(kind)
		}
	}
	return ""
}

func checkHooks(key, value, supported string) string {
	hooks := object.SplitList(value)
	if len(hooks) == 0 {
		return "is empty: use " + supported + ", or remove it"
	}
	first, _ := object.HookPhase(key, hooks[0])
	for _, hook := range hooks {
		switch phase, ok := object.HookPhase(key, hook); {
		case !ok:
			return fmt.Sprintf("hook %q is not supported: use %s, or remove the Job", object.Shorten(hook), supported)
		case phase != first:
			const format = "hooks %s and %s would run the Job at different times: keep one, or replace both with %s"
			return fmt.Sprintf(format, hooks[0], hook, object.BeforeAnnotation)
		}
	}
	return ""
}

func checkPolicies(value string, supported ...string) string {
	for _, policy := range object.SplitList(value) {
		if !slices.Contains(supported, policy) {
			const format = "delete policy %q is not supported: use one of %s"
			return fmt.Sprintf(format, object.Shorten(policy), strings.Join(supported, ", "))
		}
	}
	return ""
}
