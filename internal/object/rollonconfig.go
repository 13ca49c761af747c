package object

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// RollOnConfigAnnotation makes a Deployment, StatefulSet or DaemonSet replace its Pods when a ConfigMap or Secret
	// that they use changes. Its value is "true" or "false".
	RollOnConfigAnnotation = "mainstay.dev/roll-on-config-change"
	// ConfigChangeAnnotation of a Pod template counts these replacements. It is a counter and not a digest, because the
	// template and its hash are public: anybody could test guesses of a Secret's value against a digest.
	ConfigChangeAnnotation = "mainstay.dev/config-change"
)

// ConfigChanges returns the counter in ConfigChangeAnnotation, given the annotations of a template or a Pod.
func ConfigChanges(annotations map[string]string) int {
	n, err := strconv.Atoi(annotations[ConfigChangeAnnotation])
	if err != nil {
		return 0
	}
	return n
}

// SetConfigChanges sets the counter in a template's ConfigChangeAnnotation.
func SetConfigChanges(template *corev1.PodTemplateSpec, n int) {
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, ConfigChangeAnnotation, strconv.Itoa(n))
}
