package events

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/redact"
)

const (
	// minRedacted is the length from which a value is removed from messages. Secrets also hold ports and words such
	// as "true".
	minRedacted = 6
	// maxRedacted limits the texts that are kept for a Pod whose Secrets keep changing. The oldest are dropped.
	maxRedacted = 4096
	// maxValueBytes limits the work for a large file. The rest of it is not searched for.
	maxValueBytes = 32 << 10
)

// mountData matches the options in the engine's error for a failed mount, up to the reason. The engine reorders and
// rewrites them, so their value cannot be searched for. The group is the server's address.
var mountData = regexp.MustCompile(`(?s), data: (addr=[\w.:-]+,)?.*: `)

// Redactor removes a Pod's secret values from the texts about that Pod, because the engine's errors repeat its input.
// It is applied where texts leave the agent: in Events, in the status and in the log. A termination message is left
// alone, since it needs the permission for logs. The zero value is ready to use. Safe for concurrent use.
type Redactor struct {
	mu    sync.Mutex
	texts map[types.UID][]string // guarded by mu
}

// AddSecret remembers the values of a Secret that a Pod uses.
func (r *Redactor) AddSecret(pod *corev1.Pod, secret *corev1.Secret) {
	for _, value := range secret.Data {
		r.add(pod, string(value))
	}
}

// AddEnv remembers those variables of a container that may come from a Secret. Any other may be encrypted in Git, so
// it is hidden where the engine repeats it with its name.
func (r *Redactor) AddEnv(pod *corev1.Pod, c *corev1.Container, env []string) {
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

func (r *Redactor) add(pod *corev1.Pod, value string) {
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
	for c := range podspec.Containers(&pod.Spec) {
		if strings.Contains(c.Name, text) || strings.Contains(c.Image, text) {
			return true
		}
	}
	return strings.Contains(pod.Namespace, text) || strings.Contains(pod.Name, text)
}

// Forget drops the values of a Pod that has been removed.
func (r *Redactor) Forget(pod types.UID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.texts, pod)
}

// Redact hides a Pod's secret values in a text.
func (r *Redactor) Redact(pod types.UID, text string) string {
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

// SecretValues returns the texts to hide, among a container's variables and its Pod's mounted Secrets.
func SecretValues(pod *corev1.Pod, c *corev1.Container, env []string, mounted []*corev1.Secret) (values []string) {
	for _, pair := range env {
		if name, value, _ := strings.Cut(pair, "="); mayComeFromSecret(c, name) {
			values = append(values, value)
		}
	}
	for _, secret := range mounted {
		for _, value := range secret.Data {
			values = append(values, string(value[:min(len(value), maxValueBytes)]))
		}
	}
	return slices.DeleteFunc(values, func(v string) bool { return len(v) < minRedacted || isPartOfName(pod, v) })
}
