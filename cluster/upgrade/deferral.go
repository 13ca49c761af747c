// Package upgrade describes what a new version would do differently to manifests that an older one has activated. Each
// difference is deferred until a commit changes the manifest or accepts it. Package gitsync finds the differences, and
// the active Revision records them. Start at Deferral.
package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state"
)

// Trailer accepts deferred changes. Its value is the Object of a Deferral, or "all".
const Trailer = "Accept-Upgrade"

const all = "all"

// AcceptAll is the line that accepts all deferred changes.
const AcceptAll = Trailer + ": " + all

// Deferral is what this version would do differently to one manifest.
type Deferral struct {
	Object string `json:"object"`           // Kind namespace/name
	Digest string `json:"digest,omitempty"` // of the manifest; "" if this version does not find it
	Path   string `json:"path"`
	Line   int    `json:"line"`
	// Built lists the built images of a workload. A commit that changes their sources changes the workload too.
	Built string `json:"built,omitempty"`

	Waivers []Waiver `json:"waivers,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	Rules   []Rule   `json:"rules,omitempty"`
}

// Waiver identifies a problem that rejects no commit. It has no message, which might contain a decrypted value.
type Waiver struct {
	Code   object.ProblemCode `json:"code"`
	Field  string             `json:"field,omitempty"`
	Policy string             `json:"policy,omitempty"`
}

// WaiverFor returns the Waiver that matches a problem.
func WaiverFor(p object.Problem) Waiver {
	w := Waiver{Code: p.Code, Field: p.Field}
	if p.Code == object.CodePodSecurity || p.Code == object.CodePolicyViolation {
		w.Policy = p.Subject
	}
	return w
}

// Change is a write to a stored object that is not made.
type Change struct {
	Action string    `json:"action"` // a plan.Action
	Object string    `json:"object"`
	Fields string    `json:"fields,omitempty"` // the first few that an update changes
	Source state.Key `json:"source"`
	Closes Exposure  `json:"closes,omitempty"` // what is public only because the change is deferred
	Joins  bool      `json:"joins,omitempty"`  // a Compose project would begin to join networks of Docker
	// Overlaps means that only the order of a Compose service's updates would change.
	Overlaps bool `json:"overlaps,omitempty"`
}

// Exposure is what an object makes public.
type Exposure string

// The values of Exposure.
const (
	Sites Exposure = "Sites" // of a Gateway
	Ports Exposure = "Ports" // of a LoadBalancer
)

// publicAnnotations are those that an object of an earlier release gets, so that it stays public.
var publicAnnotations = map[Exposure]string{Sites: gateway.PublicAnnotation, Ports: traffic.PublicServiceAnnotation}

// ClosedBy returns what an update makes private, or "".
func ClosedBy(before, after object.Object) Exposure {
	for exposure, key := range publicAnnotations {
		if before.GetAnnotations()[key] != "" && after.GetAnnotations()[key] == "" {
			return exposure
		}
	}
	return ""
}

// recoverCloses fills in what level 7 recorded only among the Fields.
func (c *Change) recoverCloses() {
	for exposure, key := range publicAnnotations {
		if c.Closes == "" && strings.Contains(c.Fields, key) {
			c.Closes = exposure
		}
	}
}

// IsEmpty reports whether nothing is deferred.
func (d *Deferral) IsEmpty() bool { return len(d.Waivers)+len(d.Changes)+len(d.Rules) == 0 }

// KeptPublic returns the Gateways and LoadBalancers that are exposed only because they are deferred, by Title.
func KeptPublic(deferrals []Deferral) map[string]bool {
	kept := map[string]bool{}
	for _, d := range deferrals {
		for _, c := range d.Changes {
			if c.Closes != "" {
				kept[c.Object] = true
			}
		}
	}
	return kept
}

// WaivesCode reports whether a problem with the same code is waived.
func (d *Deferral) WaivesCode(p object.Problem) bool {
	return slices.ContainsFunc(d.Waivers, func(w Waiver) bool { return w.Code == p.Code })
}

// Accepted returns the values of a commit message's Trailer lines.
func Accepted(message string) []string { return trailer.Values(Trailer, message) }

// AcceptsAll reports whether a commit message has the trailer AcceptAll.
func AcceptsAll(message string) bool { return slices.Contains(Accepted(message), all) }

// Accept returns the deferrals that are not accepted, and a note for each value that names none.
func Accept(deferrals []Deferral, accepted []string) (rest []Deferral, notes []object.Problem) {
	if slices.Contains(accepted, all) {
		return nil, nil
	}
	isFound := map[string]bool{}
	for _, d := range deferrals {
		isFound[d.Object] = true
		if !slices.Contains(accepted, d.Object) {
			rest = append(rest, d)
		}
	}
	for _, value := range accepted {
		if !isFound[value] {
			const text = "%s: %s in the commit message has no effect: write all, or an object from `mainstay plan`"
			message := fmt.Sprintf(text, Trailer, display.Printable(display.Shorten(value)))
			notes = append(notes, object.Problem{Code: object.CodeNoEffect, Message: message})
		}
	}
	return rest, notes
}

// Describe returns a note for each deferral of a Revision, and one if the list is incomplete.
func Describe(rev *object.Revision) []object.Problem {
	stored := Of(rev)
	notes := describe(stored.Deferrals)
	if stored.Incomplete {
		text := "any object may be affected, so the next commit needs that line: the leader's log says why"
		if stored.Err != nil {
			text = "any object may be affected, so the next commit needs that line: " + stored.Err.Error()
		}
		notes = slices.Insert(notes, 0, object.Problem{Code: object.CodeDeferred, Message: text})
	}
	return notes
}

func describe(deferrals []Deferral) (notes []object.Problem) {
	for _, d := range deferrals {
		notes = append(notes, object.Problem{
			Path:    d.Path,
			Line:    d.Line,
			Object:  d.Object,
			Code:    object.CodeDeferred,
			Message: "this version would " + strings.Join(d.effects(), ", and "),
		})
	}
	return notes
}

// Notes returns a note that says how to accept the changes, and one for each deferral.
func Notes(deferrals []Deferral, cluster *object.Cluster) []object.Problem {
	if len(deferrals) == 0 {
		return nil
	}
	advice := Advice(trailer.For(cluster))
	return append([]object.Problem{{Code: object.CodeDeferred, Message: advice}}, describe(deferrals)...)
}

// Advice introduces a list of deferrals.
func Advice(scope trailer.Scope) string {
	return `these objects keep their behavior from before the upgrade until you change them, ` +
		`rebuild the cluster, or commit the line "` + scope.Qualify(AcceptAll) + `"`
}

func (d *Deferral) effects() (effects []string) {
	if len(d.Waivers) > 0 {
		effects = append(effects, fmt.Sprintf("reject it with %s (see `mainstay lint`)", d.Waivers[0].Code))
	}
	var own []string
	for _, c := range d.Changes {
		switch {
		case c.Closes == Sites:
			own = append(own, "stop serving its sites, which are public now")
		case c.Closes == Ports:
			own = append(own, "close those of its ports on the nodes that are public now")
		case c.Joins:
			const joins = "join the project's external networks if Docker has them, and then keep it on that node"
			effects = append(effects, joins)
		case c.Overlaps:
			effects = append(effects, "keep its old container until the new one works, if its volumes allow that")
		case c.Object == d.Object:
			own = append(own, c.Action+" "+cmp.Or(c.Fields, "it"))
		default:
			effects = append(effects, c.Action+" "+c.Object)
		}
	}
	if len(own) > 1 { // a custom resource is deleted, and a built-in object is created
		own = []string{"act on it instead of only storing it"}
	}
	effects = append(effects, own...)
	for _, rule := range d.Rules {
		effects = append(effects, rules[rule].effect)
	}
	return effects
}
