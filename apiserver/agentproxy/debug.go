package agentproxy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxDebugPatchBytes limits the size of a patch in bytes, and therefore the size of a debug container in the Pod.
const maxDebugPatchBytes = 16 << 10

// serveDebug asks a Pod's agent to start a debug container. It writes nothing to the store. The agent reports the debug
// container along with the Pod's status, and package nodeapi then lists the container in the Pod's spec.
func (h *Handler) serveDebug(w http.ResponseWriter, r *http.Request, key state.Key) error {
	c, err := readDebugPatch(w, r)
	if err != nil {
		return err
	}
	pod, err := h.podForSession(r, key)
	if err != nil {
		return err
	}
	if err := validateDebugContainer(pod, &c); err != nil {
		return err
	}
	if err := h.setDebugSecurityContext(w, r, pod, &c); err != nil {
		return err
	}
	if err := h.admitDebug(w, r, pod, c, debugViolation); err != nil {
		return err
	}
	if !r.URL.Query().Has("dryRun") {
		if err := h.startDebug(r, pod, c); err != nil {
			return err
		}
	}
	visibility := auth.VisibilityOf(r, object.KindOf(pod))
	result := visibility.Apply(pod).(*corev1.Pod).DeepCopy()
	result.Spec.EphemeralContainers = append(result.Spec.EphemeralContainers, c)
	getPod := auth.Access{Verb: "get", Resource: "pods", Namespace: pod.Namespace, Name: pod.Name}
	if !h.Authz.Allowed(auth.CallerOf(r), getPod) {
		result = &corev1.Pod{Spec: corev1.PodSpec{EphemeralContainers: []corev1.EphemeralContainer{c}}}
		result.Namespace, result.Name = pod.Namespace, pod.Name
	}
	result.APIVersion, result.Kind = "v1", "Pod"
	respond.JSON(w, http.StatusOK, result)
	return nil
}

func (h *Handler) startDebug(r *http.Request, pod *corev1.Pod, c corev1.EphemeralContainer) error {
	body, err := json.Marshal(nodeproto.DebugRequest{Container: c})
	if err != nil {
		return fmt.Errorf("encode the debug container: %w", err)
	}
	req := sessionRequest(r, pod, "debug", url.Values{})
	req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	resp, err := h.roundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return sessionError(resp, pod.Spec.NodeName)
	}
	return nil
}

// readDebugPatch returns the container that a patch adds. It fails if the patch does anything else.
func readDebugPatch(w http.ResponseWriter, r *http.Request) (corev1.EphemeralContainer, error) {
	const want = "expected a strategic merge patch that adds one ephemeral container, as sent by `kubectl debug`"
	var patch struct {
		Spec struct {
			Order json.RawMessage    `json:"$setElementOrder/ephemeralContainers"`
			Added []patchedContainer `json:"ephemeralContainers"`
		} `json:"spec"`
	}
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxDebugPatchBytes))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&patch); err != nil {
		return corev1.EphemeralContainer{}, apierrors.NewBadRequest(want + ": " + err.Error())
	}
	isStrategic := strings.HasPrefix(r.Header.Get("Content-Type"), string(types.StrategicMergePatchType))
	if !isStrategic || len(patch.Spec.Added) != 1 {
		return corev1.EphemeralContainer{}, apierrors.NewBadRequest(want)
	}
	c := patch.Spec.Added[0].container()
	c.ImagePullPolicy = cmp.Or(c.ImagePullPolicy, corev1.PullIfNotPresent)
	return c, nil
}

// patchedContainer is a debug container in a patch. It shadows the fields that hold quantities, because decoding a
// quantity such as 1e-999999999 would take hours. Those fields are not supported anyway.
type patchedContainer struct {
	corev1.EphemeralContainer
	Resources map[string]map[string]json.RawMessage `json:"resources"`
	Env       []struct {
		corev1.EnvVar
		ValueFrom *json.RawMessage `json:"valueFrom"`
	} `json:"env"`
}

// container converts the patch to an EphemeralContainer. Shadowed fields that were set get a placeholder value, so that
// validateDebugContainer rejects them.
func (s *patchedContainer) container() corev1.EphemeralContainer {
	c := s.EphemeralContainer
	for _, amounts := range s.Resources {
		if len(amounts) > 0 {
			c.Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: {}}
		}
	}
	for _, v := range s.Env {
		if v.ValueFrom != nil {
			v.EnvVar.ValueFrom = &corev1.EnvVarSource{}
		}
		c.Env = append(c.Env, v.EnvVar)
	}
	return c
}

// SupportedDebugFields returns a debug container with only the fields that are supported. None of them refers to a
// Secret, a ConfigMap or a volume.
func SupportedDebugFields(c *corev1.EphemeralContainer) corev1.EphemeralContainer {
	supported := corev1.EphemeralContainer{TargetContainerName: c.TargetContainerName}
	supported.EphemeralContainerCommon = corev1.EphemeralContainerCommon{
		Name:            c.Name,
		Image:           c.Image,
		ImagePullPolicy: c.ImagePullPolicy,
		Command:         c.Command,
		Args:            c.Args,
		WorkingDir:      c.WorkingDir,
		Stdin:           c.Stdin,
		StdinOnce:       c.StdinOnce,
		TTY:             c.TTY,
		SecurityContext: c.SecurityContext,
	}
	if c.TerminationMessagePolicy == corev1.TerminationMessageReadFile { // the default, which kubectl spells out
		supported.TerminationMessagePolicy = c.TerminationMessagePolicy
	}
	for _, v := range c.Env {
		supported.Env = append(supported.Env, corev1.EnvVar{Name: v.Name, Value: v.Value})
	}
	return supported
}

// validateDebugContainer returns an error unless c can run in the Pod.
func validateDebugContainer(pod *corev1.Pod, c *corev1.EphemeralContainer) error {
	_, lookupErr := containerFor(pod, c.Name)
	policies := []corev1.PullPolicy{corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever}
	why := ""
	switch {
	case len(validation.IsDNS1123Label(c.Name)) > 0:
		why = "its name must consist of at most 63 lower-case letters, digits and hyphens"
	case lookupErr == nil:
		why = "the Pod already has a container with that name"
	case c.Image == "":
		why = "image is required"
	case !slices.Contains(policies, c.ImagePullPolicy):
		why = "imagePullPolicy must be Always, IfNotPresent or Never"
	case targetContainer(pod, c) == nil:
		why = fmt.Sprintf("target container %q does not exist in the Pod", c.TargetContainerName)
	case !apiequality.Semantic.DeepEqual(*c, SupportedDebugFields(c)):
		why = "it may set only image, imagePullPolicy, command, args, workingDir, env with plain values, stdin, " +
			"stdinOnce, tty, securityContext and targetContainerName; the target's files are under /proc/1/root"
	default:
		return nil
	}
	return apierrors.NewBadRequest(fmt.Sprintf("debug container %q: %s", c.Name, why))
}

// targetContainer returns the container whose privileges a debug container gets: its target, or else the Pod's first
// container. It returns nil if there is no such container.
func targetContainer(pod *corev1.Pod, c *corev1.EphemeralContainer) *corev1.Container {
	for _, declared := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		if c.TargetContainerName == "" || declared.Name == c.TargetContainerName {
			return &declared
		}
	}
	return nil
}
