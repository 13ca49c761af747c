package lookup

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Resolve is Find for the Pods, workloads and projects of a cluster, as far as the user may list them. A Pod in the
// client's namespace comes first. It makes the namespace of the match the client's.
func Resolve(ctx context.Context, c *client.Client, arg string) (Match, error) {
	return resolve(ctx, c, arg)
}

// ResolveAny is like Resolve, but also finds volumes and the objects of all other built-in kinds.
func ResolveAny(ctx context.Context, c *client.Client, arg string) (Match, error) {
	return resolve(ctx, c, arg, listClaims, listNamed(object.Kinds()...))
}

// ResolveProject is like Resolve, but prefers a project to a container that is named like it.
func ResolveProject(ctx context.Context, c *client.Client, arg string) (Match, error) {
	m, err := Resolve(ctx, c, arg)
	return enter(c, m.OrProject()), err
}

// ResolvePods returns what a session should be opened in, as KIND/NAME, and the container if that is a Compose service.
// If arg names nothing, it returns arg itself.
func ResolvePods(ctx context.Context, c *client.Client, arg string) (target, container string, err error) {
	m, err := Resolve(ctx, c, arg)
	switch {
	case m.IsNamespace():
		return "", "", fmt.Errorf("%s is a project or a namespace: specify what runs there, as %[1]s/NAME", arg)
	case m.Object == nil:
		return arg, "", err
	}
	return m.Arg(), m.Container, nil
}

// candidates lists objects that a name may stand for.
type candidates func(ctx context.Context, c *client.Client, name serviceName) ([]object.Object, error)

// resolve lists more candidates until one matches.
func resolve(ctx context.Context, c *client.Client, arg string, more ...candidates) (Match, error) {
	ctx = client.WithOptionalReads(ctx)
	name, isService := ParseServiceName(arg)
	if !isService {
		t, err := ParseKindName(arg)
		if err != nil {
			return Match{}, nil // the caller reports the syntax
		}
		return t.Resolve(ctx, c)
	}
	if name.project == "" {
		pod, err := client.Get[*corev1.Pod](ctx, c, c.Namespace, arg)
		if err == nil {
			return Match{Object: pod}, nil
		}
		if !client.IsNotFound(err) {
			return Match{}, nil // the caller's own request reports it
		}
	}
	withPods := append(object.Workloads(), object.KindFor[*corev1.Pod](), object.KindFor[*corev1.Namespace]())
	var objects []object.Object
	for _, list := range append([]candidates{listCompose, listNamed(withPods...)}, more...) {
		listed, err := list(ctx, c, name)
		if err != nil {
			return Match{}, err
		}
		objects = append(objects, listed...)
		m, err := Find(objects, arg, c.ChosenNamespace(), WorkingProjectIn(ctx, c))
		if m.isReplica {
			m, err = findReplica(ctx, c, m, arg)
		}
		if m.Object != nil || err != nil {
			return enter(c, m), err
		}
	}
	return Match{}, nil
}

// Resolve is like the function Resolve, for the first name of a target.
func (t Target) Resolve(ctx context.Context, c *client.Client) (Match, error) {
	objects, err := listNamed(t.Kind)(client.WithOptionalReads(ctx), c, serviceName{Service: t.Names[0]})
	if err != nil {
		return Match{}, nil // the caller's own request reports it
	}
	m, err := t.Find(objects, c.ChosenNamespace())
	return enter(c, m), err
}

// enter makes the namespace of a match the client's.
func enter(c *client.Client, m Match) Match {
	if m.Object != nil {
		c.Namespace = cmp.Or(m.Namespace(), c.Namespace)
	}
	return m
}

// listVisible lists a kind in all namespaces, or else in the one that is meant, or else not at all.
func listVisible(
	ctx context.Context, c *client.Client, kind object.Kind, name serviceName, query url.Values,
) ([]object.Object, error) {
	objects, err := client.ListKind(ctx, c, kind, "", query)
	if client.IsForbidden(err) && kind.Namespaced {
		objects, err = client.ListKind(ctx, c, kind, cmp.Or(name.project, c.Namespace), query)
	}
	return objects, client.FirstUnexpected(err)
}

// listNamed returns the candidates of some kinds that have the name.
func listNamed(kinds ...object.Kind) candidates {
	const requestsAtOnce = 8
	return func(ctx context.Context, c *client.Client, name serviceName) ([]object.Object, error) {
		query := url.Values{"fieldSelector": {fields.OneTermEqualSelector("metadata.name", name.Service).String()}}
		lists := make([][]object.Object, len(kinds))
		var group errgroup.Group
		group.SetLimit(requestsAtOnce)
		for i, kind := range kinds {
			group.Go(func() (err error) {
				lists[i], err = listVisible(ctx, c, kind, name, query)
				return err
			})
		}
		err := group.Wait()
		return slices.Concat(lists...), err
	}
}

// listCompose returns the workloads of all Compose projects, and the Services that have the names of their containers.
func listCompose(ctx context.Context, c *client.Client, name serviceName) ([]object.Object, error) {
	workloads, err := composeWorkloads(ctx, c, "")
	if client.IsForbidden(err) {
		workloads, err = composeWorkloads(ctx, c, cmp.Or(name.project, c.Namespace))
	}
	if err = client.IgnoreForbidden(err); err != nil || len(workloads) == 0 {
		return nil, err
	}
	query := url.Values{"labelSelector": {object.ComposeServiceLabel}}
	services, err := listVisible(ctx, c, object.KindFor[*corev1.Service](), name, query)
	return append(workloads, services...), err
}

func listClaims(ctx context.Context, c *client.Client, _ serviceName) ([]object.Object, error) {
	return listVisible(ctx, c, object.KindFor[*corev1.PersistentVolumeClaim](), serviceName{}, nil)
}

// Volume returns the claim that [PROJECT/]VOLUME or [NAMESPACE/]CLAIM names, or nil.
func Volume(ctx context.Context, c *client.Client, arg string) (object.Object, error) {
	ctx = client.WithOptionalReads(ctx)
	claims, err := listClaims(ctx, c, serviceName{})
	if err != nil {
		return nil, err
	}
	m, err := Find(claims, arg, c.ChosenNamespace(), WorkingProjectIn(ctx, c))
	if m.IsNamespace() { // a volume may be named like a project
		m, err = findVolume(claims, arg, WorkingProjectIn(ctx, c))
	}
	return m.Object, err
}
