package argo

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
)

// variable returns a variable of Argo CD's build environment.
func (b *builder) variable(src sourceSpec, name string) (value string, ok bool) {
	spec := cmp.Or(src.Helm, &helmSpec{})
	if name == "KUBE_API_VERSIONS" {
		return strings.Join(slices.Concat(helm.ServedAPIVersions(), spec.APIVersions), ","), true
	}
	value, ok = map[string]string{
		"$":                                 "$",
		"ARGOCD_APP_NAME":                   b.object.Name,
		"ARGOCD_APP_NAMESPACE":              b.spec.Destination.Namespace,
		"ARGOCD_APP_PROJECT_NAME":           b.spec.Project,
		"ARGOCD_APP_SOURCE_PATH":            src.Path,
		"ARGOCD_APP_SOURCE_REPO_URL":        src.RepoURL,
		"ARGOCD_APP_SOURCE_TARGET_REVISION": src.revision(),
		"KUBE_VERSION":                      strings.TrimPrefix(cmp.Or(spec.KubeVersion, helm.KubeVersion), "v"),
	}[name]
	return value, ok
}

// substitute replaces the variables in the text of a field. The commit is not among them: it would change the output,
// and restart Pods, with every commit.
func (b *builder) substitute(src sourceSpec, field, text string) string {
	var hasUnknown, hasRevision bool
	text = os.Expand(text, func(name string) string {
		value, ok := b.variable(src, name)
		hasUnknown = hasUnknown || !ok
		hasRevision = hasRevision || strings.HasPrefix(name, "ARGOCD_APP_REVISION")
		return value
	})
	if hasRevision {
		b.report.Addf(object.CodeUnsupportedValue, field,
			"ARGOCD_APP_REVISION is not set, because the output must not change with every commit: write the value")
	} else if hasUnknown {
		b.report.Note(object.CodeSuspiciousValue, field,
			"has an unknown variable, which is removed as in Argo CD: write $$ for a literal $")
	}
	return text
}
