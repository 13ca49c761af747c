package plan

import (
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// RecordProtections adds the Protection of each declaration to its Source. An older version has not recorded it.
func RecordProtections(tx *state.Txn, desired []Desired) {
	for i := range desired {
		if d := &desired[i]; d.Protection != (object.Protection{}) {
			state.Edit(tx, SourceKeyOf(d), func(source *object.Source) { source.SetProtection(d.Protection) })
		}
	}
}

// protectionOf returns what a Source records. source may be nil.
func protectionOf(source *object.Source) object.Protection {
	if source == nil {
		return object.Protection{}
	}
	p, err := object.ProtectionRecord.Get(source)
	if err != nil {
		const setting = "an unreadable setting"
		return object.Protection{Application: "its application", Prune: setting, Removal: setting}
	}
	return p
}

// protectedByApplications names what a plan deletes although Flux or Argo CD would keep it, each with the setting that
// says so. A removed application stands for all its objects.
func (p *Plan) protectedByApplications(r state.Reader) (names []string) {
	if p.Counts.Deleted == 0 || p.isHarmlessRevert(r) {
		return nil
	}
	removed, renewed := sets.Set[string]{}, sets.Set[string]{}
	applications := sets.Set[string]{}
	addApplication := func(protection object.Protection) {
		if protection.Removal != "" && !applications.Has(protection.Application) {
			applications.Insert(protection.Application)
			names = append(names, fmt.Sprintf("%s (%s)", protection.Application, protection.Removal))
		}
	}
	for i := range p.Changes {
		switch c := &p.Changes[i]; {
		case c.Action == Create:
			renewed.Insert(c.generatorName())
		case c.skipsApplication():
			addApplication(c.desired.Protection) // the same commit may have suspended it
			removed.Insert(protectionOf(c.OldSource).Application)
		case c.Action == Delete && isInventory(c.Kind):
			removed.Insert(protectionOf(c.OldSource).Application)
		}
	}
	renewed.Delete("")
	for i := range p.Changes {
		c := &p.Changes[i]
		if c.Action != Delete || c.Before == nil || isInventory(c.Kind) {
			continue
		}
		// A new name is the usual way to change a Job, or a ConfigMap that kustomize generates.
		isRoutine := c.Kind.Kind == "Job" || renewed.Has(c.generatorName())
		switch protection := protectionOf(c.OldSource); {
		case removed.Has(protection.Application):
			addApplication(protection)
		case protection.Prune != "" && !isRoutine:
			name := objectName(c.displayKindAndKey())
			names = append(names, fmt.Sprintf("%s (%s in %s)", name, protection.Prune, protection.Application))
		}
	}
	return names
}

// skipsApplication reports whether a change is that of an application that was deployed, and is skipped now.
func (c *Change) skipsApplication() bool {
	before, _ := c.Before.(*object.Inventory)
	after, _ := c.After.(*object.Inventory)
	return before != nil && after != nil && before.Spec.Skipped == "" && after.Spec.Skipped != ""
}

// contentHash matches the suffix that kustomize adds to the name of a generated object.
var contentHash = regexp.MustCompile(`-[2456789bcdfghkmt]{10}$`)

// generatorName identifies a ConfigMap or a Secret apart from the hash in its name. It returns "" if there is none.
func (c *Change) generatorName() string {
	isConfig := c.Kind.Kind == "ConfigMap" || c.Kind.Kind == "Secret"
	if !isConfig || !contentHash.MatchString(c.Key.Name) {
		return ""
	}
	return contentHash.ReplaceAllString(objectName(c.Kind, c.Key), "")
}
