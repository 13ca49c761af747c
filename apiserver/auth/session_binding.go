package auth

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/apiserver/cause"
)

// Go's %q is also a valid YAML string, so a name cannot add fields.
const (
	sessionManifests = `---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: %[1]s
  namespace: %[2]q
rules:
  - {apiGroups: [""], resources: [pods/%[3]s], verbs: [get, create]}
%[4]s---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: %[1]s
  namespace: %[2]q
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: %[1]s
subjects:
  - %[5]s`
	findPodRule = `  - {apiGroups: [""], resources: [pods], verbs: [get, list]}` + "\n"
)

// addSessionBinding adds the manifests that would allow a denied session to the error. Like the error, they depend only
// on the request and on the caller's own permissions.
//
// Go's WebSocket client reads only 1 KiB of an error, so such a request gets none. kubectl then retries with SPDY, and
// our own commands with a plain request.
func (a *Authorizer) addSessionBinding(r *http.Request, err error, access Access) {
	id := CallerOf(r)
	if strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return
	}
	denial, ok := err.(*apierrors.StatusError)
	if !ok || !isSession(access) || id.IsNodeOrServer() || len(validation.IsDNS1123Label(access.Namespace)) > 0 {
		return
	}
	extraRule := ""
	if !a.Allowed(id, Access{Verb: "get", Resource: "pods", Namespace: access.Namespace}) {
		extraRule = findPodRule
	}
	manifests := fmt.Sprintf(sessionManifests,
		access.Subresource+"-"+nameFor(id.Name), access.Namespace, access.Subresource, extraRule, subjectOf(id))
	advice := "Root on a server needs no role for `mainstay exec` and `mainstay port-forward`.\n" +
		"If that server has a --data-dir, set MAINSTAY_DATA_DIR to it.\n" +
		"To grant the permission, commit this and push."
	if id.Name == "viewer" {
		advice += "\nIt applies to every copy of a server's kubeconfig. `mainstay user create` creates a personal one."
	}
	status := &denial.ErrStatus
	status.Message += "\n" + advice + "\n\n" + manifests
	status.Details.Causes = append(status.Details.Causes, metav1.StatusCause{
		Type:    cause.SuggestedBinding,
		Message: manifests,
	})
}

// subjectOf returns the caller as a subject of a RoleBinding, in YAML.
func subjectOf(id Identity) string {
	if account, ok := strings.CutPrefix(id.Name, "system:serviceaccount:"); ok {
		namespace, name, _ := strings.Cut(account, ":")
		return fmt.Sprintf("{kind: ServiceAccount, name: %q, namespace: %q}", name, namespace)
	}
	return fmt.Sprintf("{apiGroup: rbac.authorization.k8s.io, kind: User, name: %q}", id.Name)
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// nameFor returns a part of an object's name that is different for each user.
func nameFor(user string) string {
	const maxLength = 40
	name := notInName.ReplaceAllString(strings.ToLower(user), "-")
	name = strings.Trim(name[:min(len(name), maxLength)], "-")
	if name == user {
		return name
	}
	sum := sha256.Sum256([]byte(user))
	return strings.TrimPrefix(fmt.Sprintf("%s-%x", name, sum[:3]), "-")
}
