package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/plan/linediff"
)

// Describe lists what a plan does to declared objects, and which fields change. It omits Namespaces that every
// cluster has, unless they are declared.
func Describe(p Plan) []ObjectChange {
	out, projects := []ObjectChange{}, p.projects()
	for i := range p.Changes {
		if c := &p.Changes[i]; c.isDescribed() {
			out = append(out, describeChange(c, projects))
		}
	}
	return out
}

func (c *Change) isDescribed() bool {
	return (c.Source != nil || c.OldSource != nil) && c.Action != Record && !isInventory(c.Kind)
}

func describeChange(c *Change, projects Projects) ObjectChange {
	kind, key := c.displayKindAndKey()
	out := ObjectChange{Action: c.Action, Namespace: key.Namespace, Name: key.Name}
	out.APIVersion, out.Kind = kind.ToAPIVersionAndKind()
	source := cmp.Or(c.Source, c.OldSource) // see isDescribed
	out.Path, out.Line = source.Spec.Path, source.Spec.Line
	var before, after *fielddiff.Tree
	if c.Before != nil && c.After != nil {
		before, after = c.encryption()
		out.Fields = fielddiff.DiffTrees(c.Before, c.After, before, after)
		if before != nil {
			out.Fields = slices.DeleteFunc(out.Fields, listsPendingImages)
		}
		out.Resized = c.isResize()
		out.InPlace, out.Restarted = c.isInPlaceUpdate(), c.restartedContainers()
	}
	out.Compose = projects.ChangeOf(Versions{
		Before:      c.Before,
		After:       c.After,
		Fields:      out.Fields,
		IsManifest:  c.desired != nil && c.desired.isManifest(),
		IsEncrypted: before != nil || after != nil,
	})
	out.Placeholders, out.MayBeRejected = c.desired != nil && c.desired.hasPlaceholders, c.mayBeRejected
	out.AwaitsRun = c.awaitsRun && c.Action == Replace
	out.Privileges = c.privileges(&out)
	return out
}

// Counts is how many declared objects a plan creates, changes and so on.
type Counts struct {
	Created   int `json:"created"`
	Changed   int `json:"changed"`
	Replaced  int `json:"replaced"` // declared Pods whose spec changed
	Deleted   int `json:"deleted"`
	Untouched int `json:"untouched"`
	Moved     int `json:"moved"` // untouched objects that are declared in a different location than before
	// NotCompared counts the existing Secrets that may or may not change. See Desired.NotCompared.
	NotCompared int `json:"notCompared,omitempty"`
}

// ObjectChange is one declared object that a plan writes.
type ObjectChange struct {
	Action     Action             `json:"action"`
	APIVersion string             `json:"apiVersion"`
	Kind       string             `json:"kind"`
	Namespace  string             `json:"namespace,omitempty"`
	Name       string             `json:"name"`
	Path       string             `json:"path,omitempty"` // the manifest's file; for a deletion, its former file
	Line       int                `json:"line,omitempty"`
	Fields     []fielddiff.Change `json:"fields,omitempty"`  // only for a changed or replaced object
	Resized    bool               `json:"resized,omitempty"` // a Pod's CPU or memory changes in place
	// InPlace is set for a Pod whose spec is updated in place. Restarted lists the containers that restart with new
	// images.
	InPlace   bool     `json:"inPlace,omitempty"`
	Restarted []string `json:"restarted,omitempty"`
	// Retained is set for a deleted object that would stay for now, because Pods would still need it.
	Retained bool `json:"retained,omitempty"`
	// Skipped is set for a hook that does not run, such as an install hook in an upgrade.
	Skipped bool `json:"skipped,omitempty"`
	// AwaitsRun is set for a Job that runs again only when its current run has finished.
	AwaitsRun bool `json:"awaitsRun,omitempty"`
	// StartsJobs names the Jobs that a CronJob starts for new requests of manual runs.
	StartsJobs []string `json:"startsJobs,omitempty"`
	// Placeholders is set if the plan lacks the real values of encrypted fields, and assumes that they change.
	// MayBeRejected is set if such a change is held or forbidden, as in an immutable Secret.
	Placeholders  bool `json:"placeholders,omitempty"`
	MayBeRejected bool `json:"mayBeRejected,omitempty"`
	// Privileges lists what the object gains compared with its live version.
	Privileges []Privilege `json:"privileges,omitempty"`
	// Compose is set for an object of a Compose project.
	Compose *ComposeChange `json:"compose,omitempty"`
}

// EncryptionNote says what the plan cannot know about the object's encrypted values, or returns "".
func (c *ObjectChange) EncryptionNote() string {
	const planned = "encrypted values are planned with placeholders"
	switch {
	case !c.Placeholders:
		return ""
	case c.Action == Create:
		return planned
	case c.MayBeRejected:
		return planned + "; they are immutable, so the commit needs the trailer " + ReplaceObjects + " if they differ"
	}
	return planned + "; they may be the same as before"
}

// Remark says what a change does that its action does not show, or returns "".
func (c *ObjectChange) Remark() string {
	switch {
	case c.Skipped:
		return "does not run now"
	case c.AwaitsRun:
		return "runs again when its current run has finished"
	case c.Retained:
		return "retained while Pods need it"
	case len(c.Restarted) > 0:
		return "changed in place, restarts " + strings.Join(c.Restarted, ", ")
	case len(c.StartsJobs) > 0 && c.Compose != nil:
		return "runs now"
	case len(c.StartsJobs) > 0:
		return "starts Job " + strings.Join(c.StartsJobs, ", ")
	case c.Resized:
		return "resized in place"
	case c.InPlace:
		return "changed in place"
	case c.Compose != nil && c.Compose.Reloads && len(c.Compose.Fields) == 0:
		return "restarts"
	case c.Compose != nil && c.Action == Update && len(c.Fields) == 0:
		return "follows other changes"
	}
	return ""
}

// DiffOf returns a printable line diff for a field with a long or multi-line value. Each line begins with "- ", "+ " or
// two spaces, with "@@" before a line number, or with "…" for lines that are not shown. It returns nil for any other
// field, and for every field of a Secret.
func (c *ObjectChange) DiffOf(f fielddiff.Change) []string {
	if c.Kind == "Secret" || !isComparable(f.Old) || !isComparable(f.New) {
		return nil
	}
	return linediff.Lines(f.Old, f.New)
}

func isComparable(value string) bool { return value != "" && value != fielddiff.Redacted }
