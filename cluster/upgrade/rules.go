package upgrade

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
)

// Rule is a behavior that a version has introduced, and that a comparison of objects cannot find. The code that
// implements it asks Deferred. The values are stored.
type Rule string

// The rules.
const (
	Applications   Rule = "Applications"
	ArgoBranches   Rule = "ArgoBranches"
	Builds         Rule = "Builds"
	Reloader       Rule = "Reloader"
	SingleInstance Rule = "SingleInstance"
	VolumeMoves    Rule = "VolumeMoves"
	WALCopies      Rule = "WALCopies"
)

const argoBranchesLevel = 7

var rules = map[Rule]struct {
	since   int // the storage format level of the first release that has it
	affects func(object.Object) bool
	effect  string // follows "this version would"
}{
	Applications: {object.ApplicationsLevel, isApplication, "deploy its application"},
	ArgoBranches: {argoBranchesLevel, isApplication, "read its manifests from the branch that it names"},
	Builds:       {object.BuildsLevel, isComposeWorkload, "build its image instead of pulling it"},
	Reloader:     {object.ApplicationsLevel, usesReloader, "replace its Pods when their configuration changes"},
	VolumeMoves:  {object.BackupsLevel, hasNoExecuteTaint, "move volumes off it"},

	SingleInstance: {object.OverlapLevel, overlap.HasOneContainer, "wait for its lost node, unless it may overlap"},
	WALCopies:      {object.WALLevel, hasBackups, "back up PostgreSQL databases every minute"},
}

// RulesAfter returns the rules that affect an object, and that are newer than a storage format level.
func RulesAfter(level int, obj object.Object) (newer []Rule) {
	for name, rule := range rules {
		if rule.since > level && rule.affects(obj) {
			newer = append(newer, name)
		}
	}
	slices.Sort(newer)
	return newer
}

func isApplication(obj object.Object) bool {
	return slices.Contains([]string{
		"HelmRelease.helm.toolkit.fluxcd.io",
		"Kustomization.kustomize.toolkit.fluxcd.io",
		"Application.argoproj.io",
		"ApplicationSet.argoproj.io",
	}, obj.GetObjectKind().GroupVersionKind().GroupKind().String())
}

func hasBackups(obj object.Object) bool {
	cluster, ok := obj.(*object.Cluster)
	return ok && cluster.Spec.Backups != nil
}

func isComposeWorkload(obj object.Object) bool {
	return obj.GetLabels()[object.ComposeServiceLabel] != "" && object.KindOf(obj).Workload != nil
}

func usesReloader(obj object.Object) bool {
	kind := object.KindOf(obj)
	_, hasOwnSetting := obj.GetAnnotations()[object.RollOnConfigAnnotation]
	if kind.Workload == nil || !slices.Contains(object.RollingKinds(), kind.Kind) || hasOwnSetting {
		return false
	}
	keys := slices.Collect(maps.Keys(obj.GetAnnotations()))
	keys = slices.AppendSeq(keys, maps.Keys(kind.Workload.Template(obj).Annotations))
	return slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(key, "reloader.stakater.com/") })
}

func hasNoExecuteTaint(obj object.Object) bool {
	node, ok := obj.(*corev1.Node)
	return ok && slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
		return taint.Effect == corev1.TaintEffectNoExecute && taint.Key != corev1.TaintNodeOutOfService
	})
}
