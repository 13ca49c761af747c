package api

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

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	debugSubresource = "ephemeralcontainers"
	// maxDebugPatch limits the size of a patch in bytes, and with it the size of a debug container in the Pod.
	maxDebugPatch = 16 << 10
)

// debug asks a Pod's agent to start a debug container. It writes nothing: the agent reports the container with the
// Pod's status for as long as it exists, and showDebug then lists it in the spec.
func (a *API) debug(w http.ResponseWriter, r *http.Request, key state.Key) error {
	c, err := readDebugPatch(w, r)
	if err != nil {
		return err
	}
	pod, err := a.enterablePod(r, key)
	if err != nil {
		return err
	}
	if err := checkDebug(pod, &c); err != nil {
		return err
	}
	if err := a.secureDebug(w, r, pod, &c); err != nil {
		return err
	}
	if !r.URL.Query().Has("dryRun") {
		if err := a.startDebug(r, pod, c); err != nil {
			return err
		}
	}
	shown := pod.DeepCopy()
	shown.Spec.EphemeralContainers = append(shown.Spec.EphemeralContainers, c)
	if !a.allowed(callerOf(r), Access{Verb: "get", Resource: "pods", Namespace: pod.Namespace, Name: pod.Name}) {
		shown = &corev1.Pod{Spec: corev1.PodSpec{EphemeralContainers: []corev1.EphemeralContainer{c}}}
		shown.Namespace, shown.Name = pod.Namespace, pod.Name
	}
	shown.APIVersion, shown.Kind = "v1", "Pod"
	writeJSON(w, http.StatusOK, shown)
	return nil
}

func (a *API) startDebug(r *http.Request, pod *corev1.Pod, c corev1.EphemeralContainer) error {
	body, err := json.Marshal(link.DebugRequest{Container: c})
	if err != nil {
		return fmt.Errorf("encode the debug container: %w", err)
	}
	req := sessionRequest(r, pod, "debug", url.Values{})
	req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	resp, err := a.askForSession(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return sessionRefusal(resp, pod.Spec.NodeName)
	}
	return nil
}

// readDebugPatch returns the container that a patch adds. It fails if the patch does anything else.
func readDebugPatch(w http.ResponseWriter, r *http.Request) (corev1.EphemeralContainer, error) {
	const want = "this takes a strategic merge patch that adds one ephemeral container, as `kubectl debug` sends it"
	var patch struct {
		Spec struct {
			Order json.RawMessage `json:"$setElementOrder/ephemeralContainers"`
			Added []sentContainer `json:"ephemeralContainers"`
		} `json:"spec"`
	}
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxDebugPatch))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&patch); err != nil {
		return corev1.EphemeralContainer{}, apierrors.NewBadRequest(want + ": " + err.Error())
	}
	strategic := strings.HasPrefix(r.Header.Get("Content-Type"), string(types.StrategicMergePatchType))
	if !strategic || len(patch.Spec.Added) != 1 {
		return corev1.EphemeralContainer{}, apierrors.NewBadRequest(want)
	}
	c := patch.Spec.Added[0].container()
	c.ImagePullPolicy = cmp.Or(c.ImagePullPolicy, corev1.PullIfNotPresent)
	return c, nil
}

// sentContainer is a debug container in a patch. It shadows the fields that hold quantities, because decoding one such
// as 1e-999999999 would take hours. Those fields are not supported anyway.
type sentContainer struct {
	corev1.EphemeralContainer
	Resources map[string]map[string]json.RawMessage `json:"resources"`
	Env       []struct {
		corev1.EnvVar
		ValueFrom *json.RawMessage `json:"valueFrom"`
	} `json:"env"`
}

// container returns the container with placeholders in the shadowed fields that are set, so checkDebug refuses them.
func (s *sentContainer) container() corev1.EphemeralContainer {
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

// supportedPart returns a debug container with only the fields that are carried out. None of them refers to a Secret, a
// ConfigMap or a volume.
func supportedPart(c *corev1.EphemeralContainer) corev1.EphemeralContainer {
	part := corev1.EphemeralContainer{TargetContainerName: c.TargetContainerName}
	part.EphemeralContainerCommon = corev1.EphemeralContainerCommon{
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
		part.TerminationMessagePolicy = c.TerminationMessagePolicy
	}
	for _, v := range c.Env {
		part.Env = append(part.Env, corev1.EnvVar{Name: v.Name, Value: v.Value})
	}
	return part
}

// checkDebug returns an error unless c can run in the Pod.
func checkDebug(pod *corev1.Pod, c *corev1.EphemeralContainer) error {
	_, unused := containerFor(pod, c.Name)
	policies := []corev1.PullPolicy{corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever}
	why := ""
	switch {
	case len(validation.IsDNS1123Label(c.Name)) > 0:
		why = "its name must consist of at most 63 lower-case letters, digits and hyphens"
	case unused == nil:
		why = "the Pod already has a container of that name"
	case c.Image == "":
		why = "it needs an image"
	case !slices.Contains(policies, c.ImagePullPolicy):
		why = "imagePullPolicy must be Always, IfNotPresent or Never"
	case modelOf(pod, c) == nil:
		why = fmt.Sprintf("the Pod declares no container %q to target", c.TargetContainerName)
	case !apiequality.Semantic.DeepEqual(*c, supportedPart(c)):
		why = "it may set only image, imagePullPolicy, command, args, workingDir, env with plain values, stdin, " +
			"stdinOnce, tty, securityContext and targetContainerName; the target's files are under /proc/1/root"
	default:
		return nil
	}
	return apierrors.NewBadRequest(fmt.Sprintf("debug container %q: %s", c.Name, why))
}

// modelOf returns the container whose privileges a debug container gets: its target, or else the Pod's first one. It
// returns nil if there is no such container.
func modelOf(pod *corev1.Pod, c *corev1.EphemeralContainer) *corev1.Container {
	for _, declared := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		if c.TargetContainerName == "" || declared.Name == c.TargetContainerName {
			return &declared
		}
	}
	return nil
}

// showDebug lists the debug containers that a node reports in the spec of their Pod, where kubectl looks for them.
func showDebug(tx *state.Txn, pod *corev1.Pod, reported []corev1.EphemeralContainer) {
	var shown []corev1.EphemeralContainer
	for i := range reported {
		shown = append(shown, supportedPart(&reported[i]))
	}
	if !apiequality.Semantic.DeepEqual(shown, pod.Spec.EphemeralContainers) {
		changed := *pod
		changed.Spec.EphemeralContainers = shown
		tx.Update(&changed)
	}
}
