package cli

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// unknownKindError is the error for an argument that matches no known kind.
type unknownKindError struct{ error }

// yieldsToCustom reports whether a kind's names, unless they have a group, mean a custom kind if there is one.
// Repositories could declare resources named "backups" before Mainstay had its own.
func yieldsToCustom(k object.Kind) bool { return k.Since >= object.BackupsLevel }

// withCustomKinds parses arguments. If an argument may name a custom kind, withCustomKinds fetches the custom kinds and
// parses again. If the fetch fails, only built-in kinds are known.
func withCustomKinds[A, T any](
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

// servedKinds returns a function that asks the cluster for its custom kinds, the preferred versions first. It uses API
// discovery, so the user needs no permission to read CustomResourceDefinitions.
func servedKinds(ctx context.Context, o *connection) func() ([]object.Kind, error) {
	return func() (kinds []object.Kind, err error) {
		c, err := o.open()
		if err != nil {
			return nil, err
		}
		var groups apidiscoveryv2.APIGroupDiscoveryList
		err = c.get(ctx, request{path: "/apis", accept: acceptDiscovery}, &groups)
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

// declaredKinds returns a function that reads the custom kinds of a commit. An empty ref means the active commit.
func (o *cloneOptions) declaredKinds(ctx context.Context, ref string) func() ([]object.Kind, error) {
	return func() (kinds []object.Kind, err error) {
		reader, commit, err := o.openCommits(ctx, ref)
		if err != nil {
			return nil, err
		}
		objects, err := reader.objects(ctx, commit)
		for _, declared := range objects {
			if definition, ok := declared.Object.(*object.Definition); ok {
				kinds = append(kinds, object.CustomKinds(definition)...)
			}
		}
		return kinds, err
	}
}

// customKinds returns a function that fetches the custom kinds that `get` can show.
func (o *getOptions) customKinds(ctx context.Context) func() ([]object.Kind, error) {
	if o.at != "" {
		return o.declaredKinds(ctx, o.at)
	}
	return servedKinds(ctx, &o.connection)
}

// CustomResource says whether anything in the cluster reads a custom resource.
type CustomResource struct {
	Name    string `json:"name"` // name of the CustomResourceDefinition
	Objects int    `json:"objects"`
	// Readers lists the service accounts that may read the objects, as namespace/name. It includes only accounts that
	// running Pods use.
	Readers []string `json:"readers"`
}

// readCustomResources returns nil if the server is too old to support custom resources, or if the user lacks permission
// to see them.
func readCustomResources(ctx context.Context, c *client, query url.Values) (all []CustomResource, err error) {
	err = c.get(ctx, request{path: "/mainstay/v1/custom-resources", query: query}, &all)
	return all, firstUnexpected(err)
}

// customResourceCells describes the custom resources that have objects. Resources that no Pod can read come first, and
// are omitted if Mainstay reads them itself.
func customResourceCells(all []CustomResource) []cell {
	isUnread := func(r CustomResource) bool { return len(r.Readers) == 0 }
	all = without(all, func(r CustomResource) bool {
		return r.Objects == 0 || isUnread(r) && decode.IsReadByMainstay(r.Name)
	})
	return cellsOf(preferring(all, isUnread), shownItems, "mainstay status -o yaml", func(r CustomResource) cell {
		text := oneLine(r.Name) + ": " + plural(r.Objects, "object")
		if isUnread(r) {
			return yellow.cell(text + " · not readable by any running Pod")
		}
		return plain(text + " · readable by Pods of " + oneLine(object.FirstFew(r.Readers)))
	})
}

// compareKinds orders kinds as load.Set does: built-in kinds first, then custom kinds by name.
func compareKinds(a, b object.Kind) int {
	builtIn := object.Kinds()
	rank := func(k object.Kind) int {
		if k.Custom {
			return len(builtIn)
		}
		return slices.IndexFunc(builtIn, func(other object.Kind) bool { return other.GroupKind() == k.GroupKind() })
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.GroupKind().String(), b.GroupKind().String()))
}
