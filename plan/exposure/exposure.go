// Package exposure warns of what a commit opens to clients outside the cluster. Start at Notes.
package exposure

import (
	"bytes"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/ingress/gateway"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// Notes returns a note for each route whose hosts go offline because its Gateway is internal, and for each new
// or changed route that is public because such a Gateway is deferred. If the commit turns IPv6 on, the notes
// also list the ports that this opens.
func Notes(desired []plan.Desired, deferrals []upgrade.Deferral, r state.Reader) []object.Problem {
	return append(gatewayNotes(desired, deferrals, r), ipv6Notes(desired, r)...)
}

func gatewayNotes(desired []plan.Desired, deferrals []upgrade.Deferral, r state.Reader) (notes []object.Problem) {
	staysPublic := upgrade.KeptPublic(deferrals)
	mayBeChanged := func(d *plan.Desired) bool { // a comparison with encrypted values would confirm a guess (P11)
		source, ok := state.Get[*object.Source](r, plan.SourceKeyOf(d))
		return !ok || len(plan.EncryptedFields(source)) > 0 || !bytes.Equal(source.Spec.Declared, d.Declared)
	}
	for i := range desired {
		gw, ok := desired[i].Object.(*gatewayv1.Gateway)
		if !ok {
			continue
		}
		title := upgrade.Title(gw)
		live, exists := state.Get[*gatewayv1.Gateway](r, state.KeyOf(gw))
		switch {
		case staysPublic[title]:
			text := "will be public: " + title + " seems to be internal, but is served until you accept the upgrade"
			notes = append(notes, routeNotes(desired, &desired[i], mayBeChanged, text)...)
		case exists && gateway.IsServed(live) && !gateway.IsServed(gw):
			text := "will no longer be served by " + title + ", unless that gets the annotation " +
				gateway.PublicAnnotation + `: "true"`
			notes = append(notes, routeNotes(desired, &desired[i], func(*plan.Desired) bool { return true }, text)...)
		}
	}
	return notes
}

// routeNotes returns a note on each selected route of a Gateway, which says what becomes of its hosts.
func routeNotes(
	desired []plan.Desired, parent *plan.Desired, selects func(*plan.Desired) bool, text string,
) (notes []object.Problem) {
	for i := range desired {
		d := &desired[i]
		route, ok := traffic.RouteOf(d.Object)
		if !ok || !slices.Contains(gateway.GatewaysOf(route), state.KeyOf(parent.Object).String()) || !selects(d) {
			continue
		}
		names := gateway.Names(route, parent.Object.(*gatewayv1.Gateway))
		isHidden := len(d.Encrypted) > 0 || len(parent.Encrypted) > 0
		if isHidden || len(names) == 0 || slices.Contains(names, ingress.AnyHost) {
			names = []string{"its hosts"}
		}
		notes = append(notes, exposureNote(d, strings.Join(names, ", ")+" "+text))
	}
	return notes
}

func exposureNote(d *plan.Desired, message string) object.Problem {
	return object.Problem{
		Path:    d.Path,
		Line:    d.Line,
		Object:  upgrade.Title(d.Object),
		Code:    object.CodeSuspiciousValue,
		Message: message,
	}
}
