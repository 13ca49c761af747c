package catalog

import (
	"slices"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestBuiltInKindTakesPrecedenceOverItsDefinition(t *testing.T) {
	var definitions []object.Object
	for kind, plural := range map[string]string{"ExternalSecret": "externalsecrets", "PushSecret": "pushsecrets"} {
		d := &object.Definition{}
		d.Name, d.Spec.Group = plural+".external-secrets.io", "external-secrets.io"
		d.Spec.Names = apiextensionsv1.CustomResourceDefinitionNames{Kind: kind, Plural: plural}
		d.Spec.Versions = []apiextensionsv1.CustomResourceDefinitionVersion{{Name: "v1", Served: true}}
		definitions = append(definitions, d)
	}
	var custom []string
	for _, kind := range Readable(statetest.Run(t, state.New(statetest.Schema(), time.Now), definitions...)) {
		if kind.Custom {
			custom = append(custom, kind.Kind)
		}
	}
	if !slices.Equal(custom, []string{"PushSecret"}) {
		t.Errorf("the custom kinds are %q", custom)
	}
}

// An earlier release stored such objects. So does a repository that runs Traefik itself, which must read them.
func TestCustomObjectsOfBuiltInKindAreServed(t *testing.T) {
	d := &object.Definition{}
	d.Name, d.Spec.Group = "ingressroutes.traefik.io", "traefik.io"
	d.Spec.Names = apiextensionsv1.CustomResourceDefinitionNames{Kind: "IngressRoute", Plural: "ingressroutes"}
	d.Spec.Scope = apiextensionsv1.NamespaceScoped
	d.Spec.Versions = []apiextensionsv1.CustomResourceDefinitionVersion{{Name: "v1alpha1", Served: true}}
	route := &object.Custom{Resource: "ingressroutes"}
	route.APIVersion, route.Kind = "traefik.io/v1alpha1", "IngressRoute"
	route.Namespace, route.Name = "shop", "wiki"
	s := statetest.Run(t, state.New(statetest.Schema(), time.Now), d, route.Wrap())
	kinds := slices.DeleteFunc(Readable(s), func(k object.Kind) bool { return k.Kind != route.Kind })
	if len(kinds) != 1 || len(slices.Collect(state.ListKind(s.View(), kinds[0], ""))) != 1 {
		t.Errorf("the route is not served by %v", kinds)
	}
}
