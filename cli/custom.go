package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/object"
)

// unknownKind is the error for a word that names none of the kinds that are known so far.
type unknownKind struct{ error }

// withCustomKinds parses arguments. Only if they name a kind that is not built in, it fetches the custom kinds and
// tries again. If those cannot be fetched, it returns the first error.
func withCustomKinds[A, T any](
	parse func(args A, custom ...object.Kind) (T, error), args A, fetch func() ([]object.Kind, error),
) (T, error) {
	parsed, err := parse(args)
	if !errors.As(err, new(unknownKind)) {
		return parsed, err
	}
	custom, unavailable := fetch()
	if unavailable != nil {
		return parsed, err
	}
	return parse(args, custom...)
}

const acceptDiscovery = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"

// servedKinds returns a function that asks the cluster for its custom kinds, the preferred versions first. It uses
// discovery, which needs no right to read the definitions.
func (o *connection) servedKinds(ctx context.Context) func() ([]object.Kind, error) {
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

// declaredKinds returns a function that reads the custom kinds of a commit. "" is the commit in force.
func (o *cloneOptions) declaredKinds(ctx context.Context, ref string) func() ([]object.Kind, error) {
	return func() (kinds []object.Kind, err error) {
		read, at, err := o.openCommits(ctx, ref)
		if err != nil {
			return nil, err
		}
		objects, err := read.objects(ctx, at)
		for _, declared := range objects {
			if definition, ok := declared.Object.(*object.Definition); ok {
				kinds = append(kinds, object.CustomKinds(definition)...)
			}
		}
		return kinds, err
	}
}

// customKinds returns the source of the custom kinds that `get` can show.
func (o *getOptions) customKinds(ctx context.Context) func() ([]object.Kind, error) {
	if o.at != "" {
		return o.declaredKinds(ctx, o.at)
	}
	return o.servedKinds(ctx)
}

// CustomResource says whether anything in the cluster reads a custom resource.
type CustomResource struct {
	Name    string `json:"name"` // of its definition
	Objects int    `json:"objects"`
	// Readers are the service accounts, as namespace/name, that running Pods use and that may read the objects.
	Readers []string `json:"readers"`
}

// readCustomResources returns none if the server is too old to know them, or if the caller may not see them.
func readCustomResources(ctx context.Context, c *client, query url.Values) (all []CustomResource, err error) {
	err = c.get(ctx, request{path: "/mainstay/v1/custom-resources", query: query}, &all)
	if isNotFound(err) || hasCode(err, http.StatusForbidden) {
		return nil, nil
	}
	return all, err
}

// customResources returns the rows for the custom resources that have objects, first those that nothing reads.
func (p *statusPrinter) customResources(all []CustomResource) [][]cell {
	const shown, shownReaders = 5, 3
	var unread, read [][]cell
	for _, r := range all {
		text := oneLine(r.Name) + ": " + plural(r.Objects, "object")
		readers := strings.Join(r.Readers[:min(len(r.Readers), shownReaders)], ", ")
		if more := len(r.Readers) - shownReaders; more > 0 {
			readers += fmt.Sprintf(" and %d more", more)
		}
		switch {
		case r.Objects == 0:
		case readers == "":
			unread = append(unread, []cell{{"", ""}, {text + " · no running Pod may read them", yellow}})
		default:
			read = append(read, plain("", text+" · readable by Pods of "+oneLine(readers)))
		}
	}
	rows := append(unread, read...)
	if more := len(rows) - shown; more > 0 {
		rows = append(rows[:shown], plain("", fmt.Sprintf("… and %d more: `mainstay status -o yaml`", more)))
	}
	if len(rows) > 0 {
		rows[0][0] = cell{"Custom", cyan}
	}
	return rows
}

// compareKinds orders kinds as load.Set does: the built-in ones first, then the custom ones by name.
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
