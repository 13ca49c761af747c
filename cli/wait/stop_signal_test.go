package wait

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestIgnoredSignalsAreThoseOfTheRollout(t *testing.T) {
	r := &object.Revision{}
	web := object.Subject{Kind: "Deployment", Namespace: "shop", Name: "web"}
	object.BaselineRecord.Set(r, object.Baseline{Expected: []object.Expectation{{Subject: web}}})
	r.Status.ActivatedAt, r.Status.EndedAt = new(metav1.Unix(100, 0)), new(metav1.Unix(120, 0))
	event := func(namespace string, second int64, message string) *corev1.Event {
		e := &corev1.Event{LastTimestamp: metav1.Unix(second, 0), Message: message}
		e.Namespace = namespace
		return e
	}
	got := ignoredSignals(r, []*corev1.Event{
		event("shop", 99, "an earlier commit"),
		event("shop", 110, "a replica"),
		event("shop", 120, "a replica"),
		event("blog", 110, "another project"),
		event("shop", 121, "a later commit"),
	})
	if want := []string{"a replica"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
