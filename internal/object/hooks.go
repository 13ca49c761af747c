package object

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// BeforeAnnotation on a workload lists other workloads in its namespace, such as Deployment/web. Their new Pods wait
// until the workload has rolled out or, if it is a Job, has succeeded.
const BeforeAnnotation = "mainstay.dev/before"

// The annotations by which Argo CD and Helm order Jobs.
const (
	ArgoHook         = "argocd.argoproj.io/hook"
	ArgoWave         = "argocd.argoproj.io/sync-wave"
	ArgoDeletePolicy = "argocd.argoproj.io/hook-delete-policy"
	HelmHook         = "helm.sh/hook"
	HelmWeight       = "helm.sh/hook-weight"
	HelmDeletePolicy = "helm.sh/hook-delete-policy"
)

// ReasonHeld is the reason of a workload's condition while its new Pods wait for another workload. For kinds without a
// Progressing condition it is also the condition's type.
const ReasonHeld = "Held"

// AwaitedAnnotation on a held workload identifies the workload that it waits for. Only its controller writes it.
const AwaitedAnnotation = "mainstay.dev/waits-for"

// Phase is the part of a rollout in which a workload starts. Everything except hooks is in the Sync phase.
type Phase int

// The phases, in their order.
const (
	PreSync Phase = iota - 1
	Sync
	PostSync
)

// HookPhase returns the phase that one value of ArgoHook or HelmHook names. ok is false if the hook is not supported.
func HookPhase(annotation, hook string) (phase Phase, ok bool) {
	if annotation == ArgoHook {
		phase, ok = map[string]Phase{"PreSync": PreSync, "Sync": Sync, "PostSync": PostSync}[hook]
		return phase, ok
	}
	switch hook {
	case "pre-install", "pre-upgrade":
		return PreSync, true
	case "post-install", "post-upgrade":
		return PostSync, true
	}
	return Sync, false
}

// UnusedHook returns why Mainstay never creates an object with the given ArgoHook or HelmHook value. It returns "" for
// all other values.
func UnusedHook(annotation, hook string) string {
	if annotation == ArgoHook {
		return map[string]string{
			"Skip":       "Argo CD does not apply it either",
			"PreDelete":  noDeleteHooks,
			"PostDelete": noDeleteHooks,
		}[hook]
	}
	switch hook {
	case "test", "test-success", "test-failure":
		return "only `helm test` creates it; to run a test after a rollout, use a Job with the hook post-upgrade"
	case "pre-delete", "post-delete":
		return noDeleteHooks
	case "pre-rollback", "post-rollback":
		return "nothing runs when a commit is rolled back"
	}
	return ""
}

const noDeleteHooks = "nothing runs when an application is deleted"

// UsedHooks returns the hooks in a value of ArgoHook or HelmHook, except the hooks that Mainstay never runs; see
// UnusedHook.
func UsedHooks(annotation, value string) []string {
	return slices.DeleteFunc(SplitList(value), func(hook string) bool { return UnusedHook(annotation, hook) != "" })
}

// Stage is a workload's position among the hooks and sync waves of its namespace or application.
// +k8s:deepcopy-gen=false
type Stage struct {
	Phase Phase `json:"phase,omitempty"`
	Wave  int   `json:"wave,omitempty"`
}

// Compare orders stages from first to last.
func (s Stage) Compare(other Stage) int {
	return cmp.Or(cmp.Compare(s.Phase, other.Phase), cmp.Compare(s.Wave, other.Wave))
}

// Order says where a declared workload stands in the rollout of a commit.
// +k8s:deepcopy-gen=false
type Order struct {
	Before []string `json:"before,omitempty"` // as Kind/name
	After  []string `json:"after,omitempty"`  // the entries of AfterAnnotation
	Stage  Stage    `json:"stage,omitzero"`
	Staged bool     `json:"staged,omitempty"` // the workload is a Job with a hook or a sync wave
}

// OrderedKinds lists the kinds whose new Pods can be held back.
func OrderedKinds() []string {
	return []string{"Deployment", "StatefulSet", "DaemonSet", "Job", "ReplicaSet", "ReplicationController"}
}

// OrderOf reads a workload's annotations. It skips invalid values; on Jobs, validation has already rejected them. For
// other kinds it does not read hooks.
func OrderOf(obj Object) Order {
	annotations := obj.GetAnnotations()
	wave, staged := annotations[ArgoWave]
	order := Order{Before: SplitList(annotations[BeforeAnnotation]), After: SplitList(annotations[AfterAnnotation])}
	if KindOf(obj).Kind == "Job" {
		order.Staged = staged
		for _, annotation := range []string{HelmHook, ArgoHook} { // Argo CD's own annotation takes precedence
			for _, hook := range UsedHooks(annotation, annotations[annotation]) {
				order.Stage.Phase, order.Staged = HookPhase(annotation, hook)
			}
		}
		if !staged && annotations[HelmHook] != "" {
			wave = annotations[HelmWeight]
		}
	}
	order.Stage.Wave, _ = strconv.Atoi(strings.TrimSpace(wave))
	return order
}

// Precedes reports whether hooks and sync waves put one workload before another outside of applications. Two workloads
// are ordered only if at least one of them is a Job with a hook or a wave.
func (o Order) Precedes(other Order) bool {
	return o.Stage.Compare(other.Stage) < 0 && (o.Staged || other.Staged)
}

// SplitList splits an annotation's value at commas and white space.
func SplitList(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// HookDeletes reports whether the delete policy in a hook Job's annotations requires deleting the Job, given its
// result.
func HookDeletes(annotations map[string]string, result *JobResult) bool {
	argo, helm := "HookFailed", "hook-failed"
	if result.Succeeded() {
		argo, helm = "HookSucceeded", "hook-succeeded"
	}
	return annotations[ArgoHook] != "" && slices.Contains(SplitList(annotations[ArgoDeletePolicy]), argo) ||
		annotations[HelmHook] != "" && slices.Contains(SplitList(annotations[HelmDeletePolicy]), helm)
}

// OrderRecord of a workload's Source holds its Order. It still applies after a Job has been deleted.
var OrderRecord = &record.Annotation[Order]{Key: "mainstay.dev/order"}

// SetJob records the run (see JobHash) and the Order of the Job that the Source declares.
func (s *Source) SetJob(run string, order Order) {
	metav1.SetMetaDataAnnotation(&s.ObjectMeta, RunAnnotation, run)
	s.SetOrder(order)
}

// SetOrder records the Order of the workload that the Source declares, if it names other workloads or makes them wait.
func (s *Source) SetOrder(order Order) {
	OrderRecord.Delete(s)
	if len(order.Before)+len(order.After) == 0 && !order.Staged {
		return
	}
	OrderRecord.Set(s, order)
}

// Run returns the run that SetJob has recorded, or "" if the Source does not declare a Job.
func (s *Source) Run() string { return s.Annotations[RunAnnotation] }

// Order returns the Order that SetOrder has recorded.
func (s *Source) Order() Order { return OrderRecord.OrZero(s) }
