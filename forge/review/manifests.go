package review

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// Limits on the manifests in a comment. Each object also has a link to its file.
const (
	maxManifests     = 100
	maxManifestLines = 80
)

// newManifests returns the YAML of the objects that a report creates, by title. It omits Secrets and kinds like
// SealedSecret, the generated objects of Compose projects, and whatever was rendered from encrypted values.
func newManifests(report *effect.Report, desired []plan.Desired, secrets []*corev1.Secret) map[string]string {
	isNew := map[string]bool{}
	for _, c := range report.Objects {
		isNew[c.Title()] = c.Action == plan.Create && !strings.HasSuffix(c.Kind, "Secret")
	}
	manifests, containsSecret := map[string]string{}, plan.SecretFinder(secrets)
	for i := range desired {
		d := &desired[i]
		if title := titleOf(d.Object); isNew[title] && d.Hidden.Digest == "" && len(manifests) < maxManifests {
			declared := plan.HideBySecretName(plan.HideInManifest(d.Declared, d.Encrypted))
			manifests[title] = manifestText(redactTree(jsontree.Decode(declared), containsSecret))
		}
	}
	return manifests
}

// titleOf returns the title that the changes of an object have, unless it belongs to a Compose project.
func titleOf(obj object.Object) string {
	if stored, ok := obj.(*object.CustomObject); ok {
		obj = stored.Unwrap()
	}
	change := plan.ObjectChange{Kind: object.KindOf(obj).Kind, Namespace: obj.GetNamespace(), Name: obj.GetName()}
	return change.Title()
}

// redactTree redacts the values of decoded JSON that contain a Secret's value.
func redactTree(node any, containsSecret func(string) bool) any {
	isSecret := func(value any) bool { return containsSecret(strconv.Quote(fmt.Sprint(value))) }
	switch node := node.(type) {
	case []any:
		for i := range node {
			node[i] = redactTree(node[i], containsSecret)
		}
	case map[string]any:
		for key, value := range node {
			if isSecret(key) {
				return fielddiff.Redacted
			}
			node[key] = redactTree(value, containsSecret)
		}
	case string, json.Number:
		if isSecret(node) {
			return fielddiff.Redacted
		}
	}
	return node
}

// manifestText returns the first printable lines of a manifest as YAML, or "" if it cannot be encoded.
func manifestText(manifest any) string {
	text, err := yaml.Marshal(manifest)
	if err != nil {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if more := len(lines) - maxManifestLines; more > 0 {
		lines = append(lines[:maxManifestLines], "# "+display.Plural(more, "more line"))
	}
	for i, line := range lines {
		lines[i] = rest.Truncate(display.Printable(line), maxMessageLen)
	}
	return strings.Join(lines, "\n")
}
