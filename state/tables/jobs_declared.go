package tables

import (
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
)

var (
	// UnfinishedJobPods finds the unfinished Pods of Jobs by the Job's namespace/name, including the Pods of an earlier
	// Job with the same name.
	UnfinishedJobPods = state.NewIndex("unfinished-job", func(pod *corev1.Pod) []string {
		if job, ok := pod.Annotations[object.JobAnnotation]; ok && !podstatus.PodFinished(pod) {
			return []string{pod.Namespace + "/" + job}
		}
		return nil
	})
	// DeclaredJobPods finds the unfinished Pods of the Jobs that are or were declared, by their namespace.
	DeclaredJobPods = state.NewIndex("declared-job", func(pod *corev1.Pod) []string {
		if IsOfDeclaredJob(pod) && !podstatus.PodFinished(pod) {
			return []string{pod.Namespace}
		}
		return nil
	})
	// ResultsByJob finds JobResults by the namespace/name of their Job.
	ResultsByJob = state.NewIndex("job", func(r *object.JobResult) []string {
		return []string{r.Namespace + "/" + r.Spec.Job}
	})
	// ResultsByNode finds JobResults by the nodes that keep a copy; "" finds JobResults with too few copies.
	ResultsByNode = state.NewIndex("node", func(r *object.JobResult) []string {
		if len(r.Spec.Nodes) < object.JobResultCopies {
			return append([]string{""}, r.Spec.Nodes...)
		}
		return r.Spec.Nodes
	})
)

// IsOfDeclaredJob reports whether a Pod was created by a Job that Git declared at that time.
func IsOfDeclaredJob(pod *corev1.Pod) bool {
	_, hasSecretVersions := pod.Annotations[SecretsAnnotation]
	return hasSecretVersions && object.IsJobPod(pod)
}

// JobSource returns the Source of a Job, or nil if the repository does not declare the Job.
func JobSource(r state.Reader, job state.Key) *object.Source {
	return Source(r, object.KindFor[*batchv1.Job](), job)
}

// ResultOf returns the result of the run that a Source declares. It is nil if that run has not finished, or if the
// Source does not declare a Job.
func ResultOf(r state.Reader, source *object.Source) *object.JobResult {
	name := object.JobResultName(source.Spec.Name, source.Run())
	result, _ := state.Get[*object.JobResult](r, state.Key{Namespace: source.Namespace, Name: name})
	return result
}

// IsCurrentResult reports whether a result belongs to the run that the repository declares.
func IsCurrentResult(r state.Reader, result *object.JobResult) bool {
	source := JobSource(r, state.Key{Namespace: result.Namespace, Name: result.Spec.Job})
	return source != nil && source.Run() == result.Spec.Run
}

// SecretsAnnotation on a declared Job's Pod holds the versions that SecretsOf returned when the Pod was created.
const SecretsAnnotation = "mainstay.dev/secret-versions"

// SecretsOf returns the values of the Secrets that a Pod's containers use. versions changes whenever one of the Secrets
// changes.
func SecretsOf(r state.Reader, pod *corev1.Pod) (values [][]byte, versions string) {
	seen := map[string]bool{}
	for ref := range podspec.References(&pod.Spec) {
		if ref.Kind != "Secret" || seen[ref.Name] {
			continue
		}
		seen[ref.Name] = true
		if secret, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: pod.Namespace, Name: ref.Name}); ok {
			values = slices.AppendSeq(values, maps.Values(secret.Data))
			versions += string(secret.UID) + "/" + secret.ResourceVersion + ";"
		}
	}
	return values, versions
}
