package gitsync

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// PlanRules are the parts of Kubernetes' own code that a plan needs.
var PlanRules = plan.Rules{Default: kube.Default, ValidateUpdate: kube.ValidateUpdate, Message: kube.Message}

// Desired converts loaded objects into the input of a plan.
func Desired(set load.Set) []plan.Desired {
	out := make([]plan.Desired, len(set.Objects))
	for i := range set.Objects {
		o := &set.Objects[i]
		obj, kind, declared := o.Stored()
		out[i] = plan.Desired{
			Object:     obj,
			Kind:       kind,
			Declared:   declared,
			Path:       o.Path,
			Line:       o.Line,
			Position:   o.Position,
			Encrypted:  o.Encrypted,
			Generated:  o.Generated,
			Kept:       o.Kept,
			Protection: o.Application.Protection(),
		}
		if o.IsFromCompose() {
			out[i].ComposeKey = o.ComposeKey
		}
		if app := o.Application; app != nil && app.Digest != "" {
			out[i].Hidden = plan.HiddenValues{Application: app.ID.String(), Digest: app.Digest}
		}
	}
	for _, inventory := range set.Inventories {
		out = append(out, plan.Desired{
			Object:     inventory.Inventory,
			Kind:       object.KindOf(inventory.Inventory),
			Declared:   inventory.JSON,
			Keys:       inventory.Keys,
			Path:       inventory.Path,
			Line:       inventory.Line,
			Hidden:     plan.HiddenValues{Application: inventory.Title(), Digest: inventory.Spec.Digest},
			Protection: inventory.Protection,
		})
	}
	return out
}
