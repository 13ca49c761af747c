package agentproxy

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

// account matches USER[:GROUP]. Each is a number or a name, and cannot be taken for the other.
var account = regexp.MustCompile(`^(\d{1,9}|[A-Za-z_][\w.-]*)(:(\d{1,9}|[A-Za-z_][\w.-]*))?$`)

// addRunOptions checks Mainstay's own parameters of an exec, and adds them to the agent's.
func (h *Handler) addRunOptions(w http.ResponseWriter, r *http.Request, pod *corev1.Pod, agent url.Values) error {
	query := r.URL.Query()
	if query.Has("command") { // the audit log must name the one that runs
		return apierrors.NewBadRequest("the parameters command and " + nodeproto.ParamRun + " cannot be combined")
	}
	agent["command"] = query[nodeproto.ParamRun]
	if request.IsTrue(query.Get(nodeproto.ParamFresh)) {
		agent.Set(nodeproto.ParamFresh, "true")
	}
	if request.IsTrue(query.Get(nodeproto.ParamEntrypoint)) {
		agent.Set(nodeproto.ParamEntrypoint, "true")
	}
	user := query.Get(nodeproto.ParamRunAs)
	if user == "" {
		return nil
	}
	agent.Set(nodeproto.ParamRunAs, user)
	return h.admitUser(w, r, pod, agent.Get("container"), user)
}

// admitUser returns an error unless a command in a container may run as another user. The rules are those for a debug
// container with that user. Only the image knows what a name stands for, so a name counts as root.
func (h *Handler) admitUser(w http.ResponseWriter, r *http.Request, pod *corev1.Pod, container, user string) error {
	added := corev1.EphemeralContainer{TargetContainerName: container}
	target := targetContainer(pod, &added)
	switch {
	case !account.MatchString(user):
		return apierrors.NewBadRequest("the user must be a name or a number, optionally followed by :GROUP")
	case target == nil:
		return apierrors.NewBadRequest("a command in a debug container runs as that container's user")
	}
	name, group, hasGroup := strings.Cut(user, ":")
	requested := &corev1.SecurityContext{RunAsUser: cmp.Or(numericID(name), new(int64(0)))}
	if hasGroup {
		requested.RunAsGroup = cmp.Or(numericID(group), new(int64(0)))
	}
	current := effectiveSecurityContext(pod, target)
	if ptr.Deref(current.RunAsNonRoot, false) && *requested.RunAsUser == 0 {
		return respond.Forbidden("container " + container + " has runAsNonRoot: choose a user by a number other than 0")
	}
	isAdmin := auth.CallerOf(r).InGroup(auth.GroupLocalAdmins)
	named := namedAccount(pod, target.Name)
	isOther := len(addedPrivileges(current, requested)) > 0 || named != "" && named != user
	if isOther && !isAdmin && h.Authz.Authorize(r, escalateIn(pod)) != nil {
		const why = "container %s declares its user, so another one requires the escalate verb on pods/%s"
		return respond.Forbidden(fmt.Sprintf(why, container, request.DebugSubresource))
	}
	added.Name, added.Image = "exec", target.Image
	added.SecurityContext = mergeSecurityContexts(current, requested)
	if declared := target.SecurityContext; declared != nil {
		added.SecurityContext.ReadOnlyRootFilesystem = declared.ReadOnlyRootFilesystem
	}
	return h.admitDebug(w, r, pod, added, "a command as this user violates a policy")
}
