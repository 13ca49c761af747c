package plan

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// otherKind is the kind of a PartCount for the objects outside of Compose projects.
const otherKind = "object"

// countedKinds are the kinds of PartCounts, in their order.
var countedKinds = []string{
	composeview.Project, composeview.Service, composeview.Volume, composeview.Network, composeview.Secret,
	composeview.Config, otherKind,
}

// Declared counts what a tree declares, as its authors would.
type Declared struct {
	Services int `json:"services,omitempty"` // of Compose projects
	Objects  int `json:"objects,omitempty"`  // outside of them, except for the Cluster
}

// Add counts an object.
func (d *Declared) Add(obj object.Object) {
	kind, part := object.KindOf(obj), composeview.PartOf(obj)
	_, isCluster := obj.(*object.Cluster)
	switch {
	case part == nil && !isCluster && !isInventory(kind):
		d.Objects++
	case part != nil && part.Kind == composeview.Service && part.IsMain(kind.Kind):
		d.Services++
	}
}

// CountParts counts changes as Fold lists them. declared describes the tree after them. It returns nil if neither has
// anything of Compose.
func CountParts(changes []ObjectChange, declared Declared) (counts []object.PartCount) {
	if declared.Services == 0 && !slices.ContainsFunc(changes, func(c ObjectChange) bool { return c.Compose != nil }) {
		return nil
	}
	byKind := map[string]object.PartCount{
		composeview.Service: {Untouched: int32(declared.Services)},
		otherKind:           {Untouched: int32(declared.Objects)},
	}
	for _, c := range Fold(changes) {
		kind := otherKind
		if c.Compose != nil {
			kind = c.Compose.Kind
		}
		count := byKind[kind]
		switch c.Action {
		case Create:
			count.Created++
		case Delete:
			count.Deleted++
		default:
			count.Changed++
		}
		if c.Action != Delete && c.Kind != "Cluster" {
			count.Untouched = max(0, count.Untouched-1)
		}
		byKind[kind] = count
	}
	for _, kind := range countedKinds {
		if count := byKind[kind]; count != (object.PartCount{}) {
			count.Kind = kind
			counts = append(counts, count)
		}
	}
	return counts
}

// Declared counts what the plan's tree declares. It is zero unless that has a Compose service.
func (p *Plan) Declared() (declared Declared) {
	for i := range p.desired {
		declared.Add(p.desired[i].Object)
	}
	if declared.Services == 0 {
		return Declared{}
	}
	return declared
}

// Parts is CountParts for a plan. It compares the fields only of Compose's objects.
func (p *Plan) Parts() []object.PartCount {
	var changes []ObjectChange
	projects := p.projects()
	for i := range p.Changes {
		switch c := &p.Changes[i]; {
		case !c.isDescribed():
		case c.part() != nil:
			changes = append(changes, describeChange(c, projects))
		default:
			changes = append(changes, ObjectChange{Action: c.Action, Kind: c.Kind.Kind})
		}
	}
	return CountParts(changes, p.Declared())
}

// part returns the part of a Compose project that the changed object belongs to, or nil.
func (c *Change) part() *composeview.Part {
	if obj := cmp.Or(c.After, c.Before); obj != nil {
		return composeview.PartOf(obj)
	}
	return nil
}

// deletedParts returns the parts of Compose projects that the plan deletes as a whole.
func (p *Plan) deletedParts() map[composeview.Part]bool {
	deleted := map[composeview.Part]bool{}
	for i := range p.Changes {
		c := &p.Changes[i]
		if part := c.part(); c.Action == Delete && part != nil && part.IsMain(c.Kind.Kind) {
			deleted[*part] = true
		}
	}
	return deleted
}
