package lookup

import (
	"context"
	"errors"
	"slices"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// unknownKindError is the error for an argument that matches no known kind.
type unknownKindError struct{ error }

// yieldsToCustom reports whether a kind's names, unless they have a group, mean a custom kind if there is one.
// Repositories could declare resources named "backups" before Mainstay had its own.
func yieldsToCustom(k object.Kind) bool { return k.Since >= object.BackupsLevel }

// WithCustomKinds parses arguments. If an argument may name a custom kind, WithCustomKinds fetches the custom kinds and
// parses again. If the fetch fails, only built-in kinds are known.
func WithCustomKinds[A, T any](
	parse func(args A, custom ...object.Kind) (T, error), args A, fetch func() ([]object.Kind, error),
) (T, error) {
	parsed, err := parse(args)
	if !errors.As(err, new(unknownKindError)) {
		return parsed, err
	}
	custom, _ := fetch() // the command's next request reports the error
	yielding := slices.DeleteFunc(object.Kinds(), func(k object.Kind) bool { return !yieldsToCustom(k) })
	return parse(args, append(custom, yielding...)...)
}

const acceptDiscovery = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

// ServedKinds returns a function that asks the cluster for its custom kinds, the preferred versions first. It uses API
// discovery, so the user needs no permission to read CustomResourceDefinitions.
func ServedKinds(ctx context.Context, o *client.Connection) func() ([]object.Kind, error) {
	return func() (kinds []object.Kind, err error) {
		c, err := o.Open()
		if err != nil {
			return nil, err
		}
		var groups apidiscoveryv2.APIGroupDiscoveryList
		err = c.Get(ctx, client.Request{Path: "/apis", Accept: acceptDiscovery}, &groups)
		for _, group := range groups.Items {
			if !object.IsBuiltInGroup(group.Name) {
				kinds = append(kinds, kindsOfGroup(&group)...)
			}
		}
		return kinds, err
	}
}

func kindsOfGroup(group *apidiscoveryv2.APIGroupDiscovery) (kinds []object.Kind) {
	for _, version := range group.Versions {
		for _, r := range version.Resources {
			if r.ResponseKind == nil {
				continue
			}
			kinds = append(kinds, object.Kind{
				GroupVersionKind: schema.GroupVersionKind(*r.ResponseKind),
				Resource:         r.Resource,
				ShortNames:       append(r.ShortNames, r.SingularResource),
				Categories:       r.Categories,
				Namespaced:       r.Scope == apidiscoveryv2.ScopeNamespace,
				Declarable:       true,
				New:              func() object.Object { return &object.Custom{Resource: r.Resource} },
				Custom:           true,
			})
		}
	}
	return kinds
}
