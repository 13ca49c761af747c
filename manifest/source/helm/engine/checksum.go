package engine

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	chart "helm.sh/helm/v4/pkg/chart/v2"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
)

// Helm runs hooks at each upgrade. It also replaces the Pods whose template has a random text, the time or the
// revision. None of these changes here, so such templates get a checksum of the release instead.

// checksum returns a digest of the chart, its values, its triggers, and the objects that it looks up by name.
func (r *renderer) checksum() string {
	lines := []string{fmt.Sprintf("%q %q %q %s", r.Name, r.Namespace, r.Triggers, r.valuesJSON())}
	for name, file := range r.files {
		lines = append(lines, fmt.Sprintf("%q %x", name, sha256.Sum256([]byte(file.text))))
	}
	for _, found := range r.Found {
		if found.Name != "" {
			lines = append(lines, string(found.JSON))
		}
	}
	lines = appendChart(lines, r.chart)
	slices.Sort(lines)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(lines, "\n"))))
}

// appendChart appends a line for the version of a chart and of each dependency, and for each file that they may read.
func appendChart(lines []string, c *chart.Chart) []string {
	lines = append(lines, fmt.Sprintf("%q %q %q", c.ChartFullPath(), c.Metadata.Version, c.Metadata.AppVersion))
	for _, file := range c.Files {
		if path.Ext(file.Name) != ".md" {
			lines = append(lines, fmt.Sprintf("%q %q %x", c.ChartFullPath(), file.Name, sha256.Sum256(file.Data)))
		}
	}
	for _, dependency := range c.Dependencies() {
		lines = appendChart(lines, dependency)
	}
	return lines
}

// addChecksums sets the checksum of the release in the Pod templates that Helm would start again at each upgrade.
// volatile is job.Plan.Volatile.
func (r *renderer) addChecksums(documents []document, g *generator, volatile map[string]bool) {
	r.Checksum = r.checksum()
	changing := r.changingTemplates(documents, g, volatile)
	for i := range documents {
		d := &documents[i]
		isRolling := slices.Contains(object.RollingKinds(), d.id().kind)
		if !r.isInstalled(*d) || !isRolling && !d.isJob() || d.podTemplate() == nil {
			continue
		}
		if changing[d.id()] || d.isJob() && r.isHook(*d) {
			d.set(r.Checksum, "spec", "template", "metadata", "annotations", release.ChecksumAnnotation)
		}
	}
}

func (r *renderer) isHook(d document) bool {
	isArgoHook := r.IsTemplate && d.text("metadata", "annotations", object.ArgoHook) != ""
	return d.Event != "" || len(d.hooks()) > 0 || isArgoHook
}

func (d document) podTemplate() any { return jsontree.At(d.value, "spec", "template") }

// changingTemplates renders the chart as if at another time, and returns the workloads whose Pod templates differ then.
func (r *renderer) changingTemplates(
	installed []document, first *generator, volatile map[string]bool,
) map[documentID]bool {
	revision := 1
	if !r.IsTemplate && r.anyTemplate(usesRevision) {
		revision = 2
	}
	if revision == 1 && !first.usedTime && len(volatile) == 0 {
		return nil
	}
	before := installed
	if len(first.queries) > 0 { // a chart that finds its passwords generates none
		before = r.renderSettled(installed, first)
	}
	later := first.forUpgrade(installed)
	later.shifted = volatile
	later.now = later.now.AddDate(1, 1, 1).Add(time.Hour + time.Minute + time.Second) // for any format
	documents, problem := r.render(later, r.asInstall(revision))
	if problem != nil {
		return nil
	}
	changing, after := map[documentID]bool{}, byID(documents)
	for _, d := range before {
		changing[d.id()] = !reflect.DeepEqual(d.podTemplate(), after[d.id()].podTemplate())
	}
	return changing
}

func usesRevision(text string) bool { return strings.Contains(text, ".Revision") }

// valuesJSON returns the release's values, with the chart's defaults.
func (r *renderer) valuesJSON() []byte {
	if r.encodedValues == nil {
		values, _ := r.newRenderValues(r.asInstall(1)) // has succeeded before
		r.encodedValues, _ = json.Marshal(values["Values"])
	}
	return r.encodedValues
}
