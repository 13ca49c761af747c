package node

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

const (
	// minRedacted is the length from which a value is removed from messages. Secrets also hold ports and words such
	// as "true".
	minRedacted = 6
	// minHidden replaces minRedacted for hidden variables in the output of a probe.
	minHidden = 4
	// maxRedacted limits the texts that are kept for a Pod whose Secrets keep changing. The oldest are dropped.
	maxRedacted = 4096
	// maxValueBytes limits the work for a large file. The rest of it is not searched for.
	maxValueBytes = 32 << 10
)

// mountData matches the options in the engine's error for a failed mount, up to the reason. The engine reorders and
// rewrites them, so their value cannot be searched for. The group is the server's address.
var mountData = regexp.MustCompile(`(?s), data: (addr=[\w.:-]+,)?.*: `)

// redactor removes a Pod's secret values from the texts about that Pod, because the engine's errors repeat its input.
// It is applied where texts leave the agent: in Events, in the status and in the log. A termination message is left
// alone, since it needs the permission for logs. The zero value is ready to use. Safe for concurrent use.
type redactor struct {
	mu    sync.Mutex
	texts map[types.UID][]string // guarded by mu
}

// addSecret remembers the values of a Secret that a Pod uses.
func (r *redactor) addSecret(pod *corev1.Pod, secret *corev1.Secret) {
	for _, value := range secret.Data {
		r.add(pod, string(value))
	}
}

// addEnv remembers those variables of a container that may come from a Secret. Any other may be encrypted in Git, so
// it is hidden where the engine repeats it with its name.
func (r *redactor) addEnv(pod *corev1.Pod, c *corev1.Container, env []string) {
	for _, pair := range env {
		name, value, _ := strings.Cut(pair, "=")
		isDeclared := slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == name })
		if mayComeFromSecret(c, name) {
			r.add(pod, value)
		} else if isDeclared || strings.ContainsRune(value, 0) { // not the many variables of Services
			r.add(pod, pair)
		}
	}
}

func mayComeFromSecret(c *corev1.Container, variable string) bool {
	i := slices.IndexFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == variable })
	if i < 0 {
		return slices.ContainsFunc(c.EnvFrom, func(e corev1.EnvFromSource) bool { return e.SecretRef != nil })
	}
	return c.Env[i].ValueFrom != nil && c.Env[i].ValueFrom.SecretKeyRef != nil
}

// redactOutput removes secret values, and their parts, from what a probe's command has printed. It takes the variables
// from the container, because their Secrets may have changed since, or were sent to an earlier agent.
func (p *prober) redactOutput(output []byte) []byte {
	var values []string
	for _, pair := range p.target.Env {
		if name, value, _ := strings.Cut(pair, "="); mayComeFromSecret(p.target.Container, name) {
			values = append(values, value)
		}
	}
	var mounted []*corev1.Secret
	if p.mountedSecrets != nil {
		mounted = p.mountedSecrets()
	}
	for _, secret := range mounted {
		for _, value := range secret.Data {
			values = append(values, string(value[:min(len(value), maxValueBytes)]))
		}
	}
	values = slices.DeleteFunc(values, func(v string) bool { return len(v) < minRedacted || isPartOfName(p.pod, v) })
	for _, pair := range p.target.HiddenEnv {
		if value := valueOf(pair); len(value) >= minHidden {
			values = append(values, value)
		}
	}
	return []byte(redact.Parts(string(output), values...))
}

func (r *redactor) add(pod *corev1.Pod, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.texts == nil {
		r.texts = map[types.UID][]string{}
	}
	texts := r.texts[pod.UID]
	for _, form := range formsOf(value[:min(len(value), maxValueBytes)]) {
		if len(form) >= minRedacted && !slices.Contains(texts, form) && !isPartOfName(pod, form) {
			texts = append(texts, form)
		}
	}
	r.texts[pod.UID] = texts[max(0, len(texts)-maxRedacted):]
}

// formsOf returns how a value may appear in an error: line by line, cut at a NUL byte, or quoted once or twice.
func formsOf(value string) []string {
	var forms []string
	for line := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == 0 || r == '\n' }) {
		forms = append(forms, strings.TrimSpace(line))
	}
	for range 2 {
		quoted := strconv.Quote(value)
		value = quoted[1 : len(quoted)-1]
		forms = append(forms, value)
	}
	return forms
}

// isPartOfName reports whether a text, such as "postgres", is in a Pod's names. A gap there would give it away.
func isPartOfName(pod *corev1.Pod, text string) bool {
	for c := range containers(pod) {
		if strings.Contains(c.Name, text) || strings.Contains(c.Image, text) {
			return true
		}
	}
	return strings.Contains(pod.Namespace, text) || strings.Contains(pod.Name, text)
}

func (r *redactor) forget(pod types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.texts, pod)
}

func (r *redactor) redact(pod types.UID, text string) string {
	if text == "" {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []string
	for _, secret := range r.texts[pod] {
		if strings.Contains(text, secret) {
			found = append(found, secret)
		}
	}
	if found != nil {
		text = redact.Values(text, found...)
	}
	return mountData.ReplaceAllString(text, ", data: ${1}"+redact.Hidden+": ")
}

// redactStatus removes the Pod's secret values from the messages of its status.
func (w *podWorker) redactStatus(s *corev1.PodStatus) {
	secrets, pod := &w.recorder.secrets, w.desired.Pod
	for c := range containers(pod) {
		for _, inst := range w.observed.Instances[c.Name] {
			// The engine keeps the error, but an earlier agent had the Secrets.
			if w.observed.Adopted && inst.failedStart() {
				secrets.addEnv(pod, c, slices.Concat(inst.Env, inst.HiddenEnv))
			}
		}
	}
	*s = *s.DeepCopy() // parts may be shared with a status that is being sent
	for _, message := range messagesOf(s) {
		*message = secrets.redact(pod.UID, *message)
	}
}

// messagesOf returns the messages of a status that no container wrote.
func messagesOf(s *corev1.PodStatus) []*string {
	messages := []*string{&s.Message}
	for i := range s.Conditions {
		messages = append(messages, &s.Conditions[i].Message)
	}
	for _, c := range slices.Concat(s.InitContainerStatuses, s.ContainerStatuses, s.EphemeralContainerStatuses) {
		for _, state := range []corev1.ContainerState{c.State, c.LastTerminationState} {
			if state.Waiting != nil {
				messages = append(messages, &state.Waiting.Message)
			}
			if state.Terminated != nil && state.Terminated.Reason == reasonStartError {
				messages = append(messages, &state.Terminated.Message)
			}
		}
	}
	return messages
}
