// Package traefikapi defines four of Traefik's kinds: their types, validation and columns. Start at IngressRoutes.
package traefikapi

import (
	_ "embed"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object/addon"
)

//go:generate -command deepcopy-gen go run k8s.io/code-generator/cmd/deepcopy-gen@v0.37.4
//go:generate deepcopy-gen --output-file zz_generated.deepcopy.go --go-header-file ../../../../hack/boilerplate.txt .

//go:embed fields.txt
var fields string

// OldGroup is the API group of Traefik 2.
const OldGroup = "traefik.containo.us"

var otherFields = strings.Fields(`accessControlAllowOriginListRegex allowedHosts caOptional caSecret certSecret
	circuitBreaker clientAuth contentType defaultGeneratedCert digestAuth errors forwardBody grpcWeb healthCheck
	ipv6Subnet isDevelopment maxResponseBodyBytes maxVersion nodePortLB parentRefs passTLSClientCert plugin publicKey
	redis serversTransport sslForceHost sslHost sticky strategy`)

// Tool holds what the kinds have in common. The other kinds of its API group are custom resources.
var Tool = addon.Tool{
	Version:       schema.GroupVersion{Group: "traefik.io", Version: "v1alpha1"},
	OtherVersions: []schema.GroupVersion{{Group: OldGroup, Version: "v1alpha1"}},
	Since:         6,
	Fields:        fields,
	OtherFields:   otherFields,
}

// IngressRoutes describes IngressRoutes.
var IngressRoutes = addon.Kind{
	Tool:     &Tool,
	Name:     "IngressRoute",
	Resource: "ingressroutes",
	New:      func() addon.Object { return new(IngressRoute) },
	Validate: validateIngressRoute,
	Cells:    routeCells,
	Columns: []addon.Column{
		{Name: "Hosts", Description: "The hosts that its rules name."},
		addon.AgeColumn,
	},
}

// Middlewares describes Middlewares.
var Middlewares = addon.Kind{
	Tool:      &Tool,
	Name:      "Middleware",
	Resource:  "middlewares",
	Referable: true,
	New:       func() addon.Object { return new(Middleware) },
	Validate:  validateMiddleware,
	Cells:     middlewareCells,
	Columns: []addon.Column{
		{Name: "Type", Description: "What it does with requests."},
		addon.AgeColumn,
	},
}

// TLSOptions describes TLSOptions.
var TLSOptions = addon.Kind{
	Tool:      &Tool,
	Name:      "TLSOption",
	Resource:  "tlsoptions",
	Referable: true,
	New:       func() addon.Object { return new(TLSOption) },
	Cells:     ageCells,
	Columns:   []addon.Column{addon.AgeColumn},
}

// TLSStores describes TLSStores.
var TLSStores = addon.Kind{
	Tool:     &Tool,
	Name:     "TLSStore",
	Resource: "tlsstores",
	New:      func() addon.Object { return new(TLSStore) },
	Validate: validateTLSStore,
	Cells:    ageCells,
	Columns:  []addon.Column{addon.AgeColumn},
}

func routeCells(obj addon.Object) []any {
	r := obj.(*IngressRoute)
	return []any{strings.Join(RouteHosts(r), ","), r.CreationTimestamp}
}

func middlewareCells(obj addon.Object) []any {
	m := obj.(*Middleware)
	var set map[string]any
	text, _ := json.Marshal(m.Spec) // it holds only plain values
	_ = json.Unmarshal(text, &set)
	return []any{strings.Join(slices.Sorted(maps.Keys(set)), ","), m.CreationTimestamp}
}

func ageCells(obj addon.Object) []any { return []any{obj.GetCreationTimestamp()} }
