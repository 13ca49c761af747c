package engine

import (
	"encoding/json"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// The objects of a release must not depend on the cluster's state. So a chart is rendered as an install, and an upgrade
// adds only its Jobs and hooks. The cluster decides which of the Jobs run.

// upgradeSuffix ends the name of a Job's second copy, if an upgrade renders the Job differently.
const upgradeSuffix = "-upgrade"

// maxJobName is the limit for the value of a label, which a Job's name becomes.
const maxJobName = 63

// renderAll returns the objects of an install, and what an upgrade adds.
func (r *renderer) renderAll(g *generator) ([]document, *job.Problem) {
	documents, problem := r.render(g, r.asInstall(1))
	if problem != nil || r.IsTemplate {
		return documents, problem
	}
	for i := range documents {
		documents[i].Event = r.eventOf(documents[i])
	}
	r.upgradeNote = nil
	if !r.mayDifferInUpgrade() {
		return documents, nil
	}
	second := g.forUpgrade(documents)
	options := common.ReleaseOptions{Name: r.Name, Namespace: r.Namespace, Revision: 1, IsUpgrade: true}
	if r.anyTemplate(comparesRevision.MatchString) { // otherwise names with the revision stay those of the install
		options.Revision = 2
	}
	upgraded, problem := r.render(second, options)
	if problem != nil {
		note := *problem
		note.Code = object.CodeSkipped
		note.Message = "upgrades run the hooks of an install, because the chart fails in an upgrade: " + note.Message
		r.upgradeNote = &note
		return documents, nil
	}
	g.addCallsOf(second)
	return r.merge(documents, upgraded), nil
}

func (r *renderer) asInstall(revision int) common.ReleaseOptions {
	return common.ReleaseOptions{Name: r.Name, Namespace: r.Namespace, Revision: revision, IsInstall: true}
}

// mayDifferInUpgrade saves most charts the second rendering. Libraries ask for an upgrade only to check passwords.
func (r *renderer) mayDifferInUpgrade() bool {
	hasJobs, isInLibrary := false, false
	for name, file := range r.files {
		asks := asksForUpgrade(file.text)
		isLibrary := strings.HasPrefix(path.Base(name), "_") || strings.HasSuffix(name, "NOTES.txt")
		if asks && !isLibrary {
			return true
		}
		isInLibrary = isInLibrary || asks
		hasJobs = hasJobs || strings.Contains(file.text, "Job")
	}
	return isInLibrary && hasJobs || asksForUpgrade(string(r.valuesJSON()))
}

func asksForUpgrade(text string) bool {
	return strings.Contains(text, ".IsUpgrade") || strings.Contains(text, ".IsInstall") ||
		comparesRevision.MatchString(text)
}

var comparesRevision = regexp.MustCompile(`\b(eq|ne|gt|ge|lt|le) [^|}]*\.Revision`)

// anyTemplate reports whether a template matches. Values may hold templates, too.
func (r *renderer) anyTemplate(matches func(text string) bool) bool {
	for _, file := range r.files {
		if matches(file.text) {
			return true
		}
	}
	return matches(string(r.valuesJSON()))
}

// runsAt reports whether Helm creates a document at an event.
func (r *renderer) runsAt(d document, event release.Event) bool {
	hooks := d.hooks()
	isFor := func(hook string) bool { return strings.HasSuffix(hook, "-"+string(event)) }
	return len(hooks) == 0 || slices.ContainsFunc(hooks, isFor) && r.DisabledHooks != event
}

// eventOf returns the only event for which a Job is a hook, or "".
func (r *renderer) eventOf(d document) release.Event {
	atInstall, atUpgrade := r.runsAt(d, release.Install), r.runsAt(d, release.Upgrade)
	switch {
	case !d.isJob() || atInstall == atUpgrade:
		return ""
	case atInstall:
		return release.Install
	}
	return release.Upgrade
}

// merge adds the Jobs and hooks of an upgrade to the documents of an install.
func (r *renderer) merge(installed, upgraded []document) (all []document) {
	upgraded = slices.DeleteFunc(upgraded, func(d document) bool {
		return !r.isInstalled(d) || !r.runsAt(d, release.Upgrade)
	})
	pending := byID(upgraded)
	for _, d := range installed {
		other, isUpgraded := pending[d.id()]
		isSame := isUpgraded && reflect.DeepEqual(withoutChecksums(d), withoutChecksums(other))
		switch {
		case isSame || !r.isInstalled(d):
			delete(pending, d.id())
		case !d.isJob():
			delete(pending, d.id())
			if isUpgraded && d.Secret == "" {
				r.noteUpgrade(d)
			}
		case d.Event == release.Upgrade: // Helm never creates this copy
			continue
		default:
			d.Event = release.Install
		}
		all = append(all, d)
	}
	taken := byID(all)
	for _, d := range upgraded {
		_, isPending := pending[d.id()]
		switch {
		case !isPending:
		case d.isJob() || len(d.hooks()) > 0:
			all = append(all, forUpgrades(d, taken))
		default:
			r.noteUpgrade(d)
		}
	}
	return all
}

// forUpgrades returns a document that only an upgrade has, under a name that is not taken.
func forUpgrades(d document, taken map[documentID]document) document {
	d.isAdded = true
	if d.isJob() {
		d.Event = release.Upgrade
	}
	if _, isTaken := taken[d.id()]; isTaken {
		name := d.id().name
		name = strings.TrimRight(name[:min(len(name), maxJobName-len(upgradeSuffix))], "-.")
		d.set(name+upgradeSuffix, "metadata", "name")
	}
	return d
}

// withoutChecksums returns a document's fields without the checksums of its Pod template. These cover another random
// password in an install, and the existing one in an upgrade.
func withoutChecksums(d document) map[string]any {
	path := []string{"spec", "template", "metadata", "annotations"}
	annotations, _ := jsontree.At(d.value, path...).(map[string]any)
	for key := range annotations {
		if strings.Contains(key, "checksum") {
			d.set("", append(path, key)...)
		}
	}
	return d.value
}

func (r *renderer) noteUpgrade(d document) {
	if r.upgradeNote == nil {
		const text = "Helm would render this template differently in an upgrade, but only Jobs and hooks do so here: " +
			"other objects stay as in an install"
		r.upgradeNote = &job.Problem{Code: object.CodeNoEffect, Message: text, Template: d.Template}
	}
}

// noteEarlyConfiguration adds a note at the first hook before which Helm would leave the configuration as it is.
func (r *renderer) noteEarlyConfiguration(documents []document) {
	isConfiguration := func(d document) bool { return len(d.hooks()) == 0 && d.entries() != nil }
	runsFirst := func(d document) bool {
		return d.isJob() && r.isInstalled(d) && d.Event != release.Install && slices.Contains(d.hooks(), "pre-upgrade")
	}
	if i := slices.IndexFunc(documents, runsFirst); i >= 0 && slices.ContainsFunc(documents, isConfiguration) {
		const text = "only new Pods wait for the hook pre-upgrade: the release's ConfigMaps and Secrets change with " +
			"the commit, so the hook and the old Pods see the new ones"
		note := job.Problem{Code: object.CodeSubstituted, Message: text, Template: documents[i].Template}
		r.Notes = append(r.Notes, note)
	}
}

// documentID identifies a document within a rendering.
type documentID struct{ kind, namespace, name string }

func (d document) id() documentID {
	name := d.text("metadata", "name")
	if name == "" {
		name = strings.TrimSuffix(d.text("metadata", "generateName"), "-") // as the decoder names a hook
	}
	return documentID{d.text("kind"), d.text("metadata", "namespace"), name}
}

func (d document) isJob() bool { return d.text("kind") == "Job" && d.text("apiVersion") == "batch/v1" }

func byID(documents []document) map[documentID]document {
	found := make(map[documentID]document, len(documents))
	for _, d := range documents {
		found[d.id()] = d
	}
	return found
}

// set sets a value, and creates the objects on its path. It does nothing if one of them has another type, which the
// decoder reports.
func (d *document) set(value any, path ...string) {
	d.value = maps.Clone(d.value)
	parent, last := d.value, len(path)-1
	for _, key := range path[:last] {
		child, isObject := parent[key].(map[string]any)
		if !isObject && parent[key] != nil {
			return
		}
		copied := map[string]any{}
		maps.Copy(copied, child)
		parent[key] = copied
		parent = copied
	}
	parent[path[last]] = value
	d.JSON, _ = json.Marshal(d.value) // it was JSON
}
