package plan

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// Projects holds the keys that a commit changes in Compose projects, by namespace.
type Projects map[string]changedKeys

// changedKeys has the sorted changes of each section of a composeview.Keys that has any.
type changedKeys map[string][]fielddiff.Change

// projects compares the keys in the Sources that a plan changes.
func (p *Plan) projects() Projects {
	all, isNew := Projects{}, map[string]bool{}
	for i := range p.Changes {
		switch c := &p.Changes[i]; {
		case !isInventory(c.Kind):
		case c.Undeclared:
			all.Compare(c.Key.Namespace, c.OldSource.Spec.Keys, "")
		case c.OldSource == nil && c.desired != nil:
			all.Compare(c.Key.Namespace, "", c.desired.Keys)
			isNew[c.Key.Namespace] = true
		case c.Source != nil && c.OldSource.Spec.Keys != "":
			all.Compare(c.Key.Namespace, c.OldSource.Spec.Keys, c.desired.Keys)
		}
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; isNew[c.Key.Namespace] && c.Before != nil {
			delete(all, c.Key.Namespace) // it takes over objects, and no keys say how those were
		}
	}
	return all
}

// Compare adds the differences between two versions of object.SourceSpec.Keys. That of a missing project is "".
func (p Projects) Compare(namespace, before, after string) {
	if before == after {
		return
	}
	var old, current composeview.Keys
	_ = json.Unmarshal([]byte(before), &old) // "" leaves it empty
	_ = json.Unmarshal([]byte(after), &current)
	p[namespace] = changedKeys{}
	for _, section := range keysOfBoth(old, current) {
		for _, key := range keysOfBoth(old[section], current[section]) {
			if change, differs := compareKey(key, old[section], current[section]); differs {
				p[namespace][section] = append(p[namespace][section], change)
			}
		}
	}
}

func keysOfBoth[V any](a, b map[string]V) []string {
	return sets.List(sets.KeySet(a).Union(sets.KeySet(b)))
}

// compareKey returns the change of one key of a section. The value "" stands for a secret that is not kept.
func compareKey(key string, before, after map[string]string) (change fielddiff.Change, differs bool) {
	was, wasSet := before[key]
	is, isSet := after[key]
	change.Path = key
	if wasSet {
		change.Old = cmp.Or(was, fielddiff.Redacted)
	}
	if isSet {
		change.New = cmp.Or(is, fielddiff.Redacted)
	}
	variable, isVariable := strings.CutPrefix(key, "environment.")
	if !isVariable {
		variable = ""
	}
	change.HideSetting(variable)
	// An earlier release may have kept a secret that this one does not. If it changes, its Secret shows that.
	isNoLongerKept := isSet && is == "" && redact.IsSecret(key, was)
	return change, wasSet != isSet || was != is && !isNoLongerKept
}

// ofMain returns the changes of a part. Those of the other services in its Pods begin with their section.
func (k changedKeys) ofMain(part composeview.Part, v Versions) []fielddiff.Change {
	fields := slices.Clone(k[part.Section()])
	for _, section := range slices.Sorted(maps.Keys(k)) {
		service, isService := strings.CutPrefix(section, "services.")
		runs := func(obj object.Object) bool { return obj != nil && composeview.ContainerOf(obj, service) != "" }
		if isService && service != part.Name && (runs(v.Before) || runs(v.After)) {
			fields = append(fields, k.qualified(section)...)
		}
	}
	if len(fields) > 0 && part.Kind == composeview.Service {
		isOther := func(f fielddiff.Change) bool { return !mountKey.MatchString(f.Path) }
		fields = append(fields, slices.DeleteFunc(slices.Clone(k[""]), isOther)...)
	}
	return fields
}

// explain returns the project's own keys for the changed fields of a part whose keys stay, or else those fields.
func (k changedKeys) explain(fields []fielddiff.Change) []fielddiff.Change {
	if len(fields) > 0 && len(k[""]) > 0 {
		return slices.Clone(k[""])
	}
	return fields
}

// mountKey matches the keys of a project that change what its services mount.
var mountKey = regexp.MustCompile(`^(x-mainstay\.directory|volumes\..*\.driver_opts)\b`)

// routingKey matches the keys of a service that reach other objects than its workload.
var routingKey = regexp.MustCompile(`^(networks|container_name|hostname|(external_)?links|dns|ports|expose|` +
	`(deploy\.)?labels\.traefik|x-mainstay\.(host|port))\b`)

// ofSupporting returns the changes for a Service or a route. Whoever may read these need not see the other keys.
func (k changedKeys) ofSupporting(part composeview.Part) []fielddiff.Change {
	isOther := func(f fielddiff.Change) bool { return !routingKey.MatchString(f.Path) }
	return slices.DeleteFunc(slices.Clone(k[part.Section()]), isOther)
}

func (k changedKeys) qualified(section string) (fields []fielddiff.Change) {
	for _, f := range k[section] {
		f.Path = section + "." + f.Path
		fields = append(fields, f)
	}
	return fields
}
