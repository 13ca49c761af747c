package plan

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// Title names the object, or the part of a Compose project that it belongs to.
func (c *ObjectChange) Title() string {
	if c.Compose != nil {
		return c.Compose.String()
	}
	return c.Kind + " " + strings.TrimPrefix(c.Namespace+"/"+c.Name, "/")
}

// Fold returns changes as people read them. The objects for one part of a Compose project become one change, whose
// Fields have Compose's keys. Other changes stay as they are.
func Fold(changes []ObjectChange) (folded []ObjectChange) {
	var supporting []ObjectChange
	for _, c := range changes {
		switch last := len(folded) - 1; {
		case c.Compose == nil:
			folded = append(folded, c)
		case c.Kind == "Namespace" && c.Action == Update && len(c.Compose.Fields) == 0: // its parts change
		case !c.Compose.IsMain(c.Kind):
			supporting = append(supporting, c)
		case last >= 0 && folded[last].Title() == c.Title() && folded[last].Action == c.Action:
			folded[last].absorb(c)
		default:
			c.Fields = nil
			if c.Action == Update || c.Action == Replace {
				c.Fields = withoutHashes(c.Compose.Fields)
			}
			folded = append(folded, c)
		}
	}
	folded = joinModeChanges(folded)
	byPart, users := map[composeview.Part]int{}, map[[2]string]int{} // users by namespace and name
	for i, c := range folded {
		if c.Compose != nil {
			byPart[c.Compose.Part] = i
			for _, name := range c.Compose.Uses {
				users[[2]string{c.Namespace, name}] = i
			}
		}
	}
	for _, c := range supporting {
		if i, ok := users[[2]string{c.Namespace, c.Name}]; ok && c.Compose.Kind == composeview.Project {
			folded[i].absorb(c)
			continue
		}
		if _, ok := byPart[c.Compose.Part]; !ok {
			if len(c.Compose.Fields) == 0 {
				continue // it only follows another object
			}
			byPart[c.Compose.Part] = len(folded)
			folded = append(folded, ObjectChange{Action: Update, Path: c.Path, Line: c.Line, Compose: c.Compose})
		}
		folded[byPart[c.Compose.Part]].absorb(c)
	}
	return folded
}

// joinModeChanges joins the creation and the deletion of a service whose workload becomes one of another kind.
func joinModeChanges(changes []ObjectChange) (joined []ObjectChange) {
	seen := map[composeview.Part]int{}
	for _, c := range changes {
		if c.Compose == nil || c.Compose.Kind != composeview.Service || c.Action != Create && c.Action != Delete {
			joined = append(joined, c)
			continue
		}
		i, ok := seen[c.Compose.Part]
		if !ok || joined[i].Action == c.Action || joined[i].Action == Replace {
			seen[c.Compose.Part], joined = len(joined), append(joined, c)
			continue
		}
		old, current := c, joined[i]
		if c.Action == Create {
			old, current = current, old
		}
		mode := fielddiff.Change{Path: "deploy.mode", Old: modeText(old.Kind), New: modeText(current.Kind)}
		current.Action, current.Kind, current.Fields = Replace, "", []fielddiff.Change{mode}
		current.addKeys(slices.Concat(old.Compose.Fields, current.Compose.Fields))
		joined[i] = current
	}
	return joined
}

// modeText returns the deploy.mode of a kind of workload.
func modeText(kind string) string {
	modes := map[string]string{"DaemonSet": "global", "Job": "replicated-job", "CronJob": "scheduled"}
	return strconv.Quote(cmp.Or(modes[kind], "replicated"))
}

// absorb adds the change of another object of the same part.
func (c *ObjectChange) absorb(other ObjectChange) {
	if other.Action != Update && other.Action == c.Action && other.Kind != "IngressRoute" {
		return // it comes and goes with the part
	}
	c.addKeys(other.Compose.Fields)
	if other.Action == Update {
		c.Placeholders, c.MayBeRejected = c.Placeholders || other.Placeholders, c.MayBeRejected || other.MayBeRejected
	}
}

// addKeys adds the changes of keys that are not listed yet. Several objects may follow one key.
func (c *ObjectChange) addKeys(fields []fielddiff.Change) {
	for _, f := range fields {
		repeats := func(known fielddiff.Change) bool {
			isSame := f.Old == known.Old && f.New == known.New
			return known.Path == f.Path && (isSame || isPresence(f) || isRedacted(f) && isRedacted(known))
		}
		if !slices.ContainsFunc(c.Fields, repeats) {
			c.Fields = append(c.Fields, f)
		}
	}
}

// Present is the Old or New of a folded change for something that is added or removed, and has no value to show.
const Present = "(present)"

func presence(path string, isAdded bool) fielddiff.Change {
	if isAdded {
		return fielddiff.Change{Path: path, New: Present}
	}
	return fielddiff.Change{Path: path, Old: Present}
}

func isPresence(f fielddiff.Change) bool { return f.Old == Present || f.New == Present }
