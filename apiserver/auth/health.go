package auth

import (
	"net/http"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// HealthFilter returns the filter for the health that the caller may see. The caller must be able to list a subject's
// kind in its namespace. A kind that the API does not serve needs permission to read everything.
func HealthFilter(r *http.Request) health.Filter {
	authz := AuthzOf(r)
	if authz.Allows(ListEverything) {
		return nil
	}
	kinds := map[string]object.Kind{}
	for _, kind := range object.Kinds() {
		kinds[kind.Kind] = kind
	}
	return func(ref health.Ref) bool {
		kind, served := kinds[ref.Kind]
		return served && authz.Allows(AccessToList(kind, ref.Namespace))
	}
}
