package uiapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const bindingFormat = `apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: view-%s
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: view
subjects:
- kind: User
  name: %s
`

// serveSession describes the request's session. A user who would see an empty page gets the binding that they need.
func (h *Handler) serveSession(w http.ResponseWriter, r *http.Request) error {
	id, err := h.authenticate(r)
	if err != nil {
		return err
	}
	response := struct {
		User    string   `json:"user"`
		Groups  []string `json:"groups,omitempty"`
		Binding string   `json:"binding,omitempty"`
	}{User: id.Name, Groups: id.Groups}
	if !h.seesAnything(id) {
		quoted, _ := json.Marshal(id.Name) // a JSON string is a YAML string
		response.Binding = fmt.Sprintf(bindingFormat, userHash(id.Name)[:8], quoted)
	}
	respond.JSON(w, http.StatusOK, response)
	return nil
}

// seesAnything reports whether a user may list commits or nodes, or any workloads, Services or claims anywhere.
func (h *Handler) seesAnything(id auth.Identity) bool {
	kinds := append(object.Workloads(),
		object.KindFor[*corev1.Pod](),
		object.KindFor[*corev1.Service](),
		object.KindFor[*corev1.PersistentVolumeClaim](),
	)
	mayList := func(namespace string, kinds ...object.Kind) bool {
		return slices.ContainsFunc(kinds, func(k object.Kind) bool {
			return h.Authz.Allowed(id, auth.AccessToList(k, namespace))
		})
	}
	if mayList("", kinds...) || mayList("", object.KindFor[*object.Revision](), object.KindFor[*corev1.Node]()) {
		return true
	}
	checked := map[string]bool{}
	for binding := range state.List[*rbacv1.RoleBinding](h.Store.View(), "") {
		if !checked[binding.Namespace] && mayList(binding.Namespace, kinds...) {
			return true
		}
		checked[binding.Namespace] = true
	}
	return false
}
