package effect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
)

// Topic is a list of a commit's consequences. A terminal, a push, a comment and the web UI all show the same topics.
type Topic struct {
	Title  string
	Items  []Item
	Advice string   // introduces Lines
	Lines  []string // for a commit message
}

// Item is one consequence.
type Item struct {
	IsWarning bool // otherwise it only informs

	format string
	values []any // each is a string from the repository or the cluster, or an object.Problem with a place

	scope   Scope  // of those who may see the item in a record; zero if it is not recorded
	summary string // is recorded instead, if the text is also about objects outside the scope
}

// Text returns the item in some markup. quote formats a text that is not ours, and link a place in a file.
func (i Item) Text(quote func(string) string, link func(object.Problem) string) string {
	values := slices.Clone(i.values)
	for n, value := range values {
		if place, ok := value.(object.Problem); ok {
			values[n] = link(place)
		} else {
			values[n] = quote(value.(string))
		}
	}
	return fmt.Sprintf(i.format, values...)
}

// String returns the item as plain text on one line.
func (i Item) String() string {
	return i.Text(display.OneLine, func(place object.Problem) string { return display.OneLine(place.String()) })
}

func (t *Topic) add(isWarning bool, scope Scope, format string, values ...any) *Item {
	t.Items = append(t.Items, Item{IsWarning: isWarning, format: format, values: values, scope: scope})
	return &t.Items[len(t.Items)-1]
}

// Topics returns the consequences that a reader must not miss, most important first.
func (r *Report) Topics() []Topic {
	pending := Topic{Title: "Pending deletions of earlier commits"}
	for _, d := range r.PendingDeletions {
		const format = "The data of %s is deleted once nothing uses it; to keep it, commit the line %s"
		pending.add(true, wildcardScope, format, d.Claim, d.Cancel)
	}
	for _, claim := range r.KeptClaims {
		pending.add(false, Scope{}, "The commit cancels the deletion of %s", claim)
	}
	privileges := Topic{Title: "New privileges"}
	for _, p := range r.Privileges() {
		privileges.add(true, Scope{}, "%s: %s: %s", object.Problem{Path: p.Path, Line: p.Line}, p.Object, p.Message)
	}
	hostPaths := Topic{Title: "Host paths"}
	for _, l := range r.HostPaths {
		const format = "project %s moves from node %s to node %s, but its host paths are not copied: copy %s yourself"
		scope := scopeFor[*corev1.Pod](composeview.ObjectName(l.Project))
		hostPaths.add(true, scope, format, l.Project, l.FromNode, l.ToNode, strings.Join(l.Paths, ", "))
	}
	renames := Topic{Lines: r.Renames}
	renames.Advice = "If this is a rename, the new " + r.Words().Claim + "s need the old data. " +
		"Add to the commit message"
	oversized := Topic{Title: "Volumes larger than their disk"}
	for _, claim := range r.Oversized {
		oversized.add(true, wildcardScope, "%s", claim.String())
	}
	budgets := Topic{Title: "PodDisruptionBudgets that allow no evictions"}
	for _, name := range r.BlockedBudgets {
		budgets.add(false, Scope{}, "%s", name)
	}
	all := []Topic{
		pending, privileges, r.Pods.outageTopic(), hostPaths, r.transferTopic(), r.releaseTopic(), renames, oversized,
		budgets,
	}
	return slices.DeleteFunc(all, func(t Topic) bool { return len(t.Items)+len(t.Lines) == 0 })
}

func (p *PodReport) outageTopic() Topic {
	t := Topic{Title: "Stops working"}
	for _, host := range p.DownHosts {
		t.add(true, Scope{}, "This takes %s down", host)
	}
	for _, host := range p.DegradedHosts {
		t.add(true, Scope{}, "This takes parts of %s down", host)
	}
	for _, o := range p.Outages() {
		t.add(true, scopeFor[*corev1.Service](o.Namespace), "%s loses its last "+o.Noun, o.Title)
	}
	for _, w := range p.Workloads {
		for _, u := range w.Unschedulable {
			t.add(true, Scope{}, "%s: "+display.Plural(u.Pods, w.Noun())+" unschedulable: %s", w.Title(), u.Reason)
		}
	}
	for _, v := range p.Preempted {
		by, pod := v.By.Kind+" "+v.By.Namespace+"/"+v.By.Name, v.Namespace+"/"+v.Pod
		item := t.add(true, scopeFor[*corev1.Pod](v.Namespace), "%s would preempt Pod %s on node %s", by, pod, v.Node)
		item.summary = "Pod " + pod + " is preempted on node " + v.Node
	}
	if p.Unfinished != "" {
		t.add(true, wildcardScope, "%s", p.Unfinished)
	}
	return t
}

func (r *Report) transferTopic() Topic {
	t := Topic{Title: "Volumes"}
	t.Advice = "The present data is kept. To get it back, add to the message of a later commit"
	for _, transfer := range r.Transfers {
		t.add(transfer.Obstacle != "", Scope{}, "%s %s", transfer.Name(), transfer.Describe())
		if transfer.Undo != "" {
			t.Lines = append(t.Lines, transfer.Undo)
		}
	}
	return t
}

func (r *Report) releaseTopic() Topic {
	t := Topic{Title: "Removed volumes"}
	t.Advice = "Reverting the commit restores this data. To delete it immediately, add to the commit message"
	for _, v := range r.Volumes {
		if v.ComposeName == "" {
			t.Title = "Volumes that lose their claim"
		}
		format, values := "%s (%s): ", []any{v.Name(), v.SizeText()}
		if v.Node != "" {
			format, values = "%s (%s on %s): ", append(values, v.Node)
		}
		switch until, err := time.Parse(time.RFC3339, v.KeptUntil); {
		case v.Deleted && v.UsedBy != "":
			format, values = format+"deleted once Pod %s has stopped", append(values, v.UsedBy)
		case v.Deleted:
			format += "deleted immediately"
		case err != nil:
			format += "data kept"
		default:
			format += "data kept until " + until.UTC().Format(time.DateOnly)
		}
		t.add(v.Deleted, Scope{}, format, values...)
		if v.Provisioned && !v.Deleted {
			t.Lines = append(t.Lines, r.Scope.Line(plan.DeleteVolume, v.Name()))
		}
	}
	return t
}
