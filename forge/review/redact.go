package review

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// redactSecrets redacts the parts of a report that contain the value of one of the Secrets. Kustomize's replacements
// can copy such values into any field, and forges forward comments by email.
func redactSecrets(report *effect.Report, secrets []*corev1.Secret) {
	containsSecret := plan.SecretFinder(secrets)
	redact := func(text *string) {
		if containsSecret(*text) {
			*text = fielddiff.Redacted
		}
	}
	for _, change := range report.Objects {
		compose := cmp.Or(change.Compose, &plan.ComposeChange{})
		for _, fields := range [][]fielddiff.Change{change.Fields, compose.Fields} {
			for i := range fields {
				redact(&fields[i].Old)
				redact(&fields[i].New)
			}
		}
		for i := range change.Privileges {
			redact(&change.Privileges[i].Message)
		}
	}
	for _, left := range report.HostPaths {
		for i := range left.Paths {
			redact(&left.Paths[i])
		}
	}
	lists := [][]string{report.UnpulledImages, report.Pods.DownHosts, report.Pods.DegradedHosts}
	for _, image := range report.Images {
		lists = append(lists, image.Files)
	}
	for _, w := range report.Pods.Workloads {
		if w.Gap != nil {
			lists = append(lists, w.Gap.Hosts)
		}
	}
	for _, list := range lists {
		for i := range list {
			redact(&list[i])
		}
	}
	report.Problems, report.Notes = slices.Clone(report.Problems), slices.Clone(report.Notes)
	for _, list := range [][]object.Problem{report.Problems, report.Notes} {
		for i := range list {
			redact(&list[i].Message)
			redact(&list[i].Subject)
		}
	}
}
