package event_test

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

var now = time.Unix(1_700_000_000, 5)

// report is the arguments of one Event.
type report struct {
	About                 object.Object
	Type, Reason, Message string
}

// emit writes events one after the other, a second apart, and returns what is stored.
func emit(t *testing.T, events ...report) []*corev1.Event {
	t.Helper()
	s := statetest.New(t)
	for i, e := range events {
		statetest.Update(t, s, func(tx *state.Txn) {
			event.For(tx, e.About, "scheduler", now.Add(time.Duration(i)*time.Second)).Emit(e.Type, e.Reason, e.Message)
		})
	}
	return slices.Collect(state.List[*corev1.Event](s.View(), ""))
}

func about(o object.Object, message string) report {
	return report{
		About:   o,
		Type:    corev1.EventTypeWarning,
		Reason:  "FailedScheduling",
		Message: message,
	}
}

func pod(name string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: "1"}}
}

func TestEventRepeatIncrementsCount(t *testing.T) {
	stored := emit(t, about(pod("a"), "no node"), about(pod("a"), "no node"))
	if len(stored) != 1 {
		t.Fatalf("%d Events, want 1", len(stored))
	}
	e := stored[0]
	if e.Count != 2 || e.LastTimestamp.Sub(e.FirstTimestamp.Time) != time.Second {
		t.Errorf("count %d from %v to %v, want 2 within a second", e.Count, e.FirstTimestamp, e.LastTimestamp)
	}
	if ref := e.InvolvedObject; e.Namespace != "shop" || ref.Kind != "Pod" || ref.APIVersion != "v1" || ref.UID != "1" {
		t.Errorf("Event in %s about %+v, want one in shop about the Pod", e.Namespace, ref)
	}
}

func TestEventsThatDifferAreNotMerged(t *testing.T) {
	again := pod("a")
	again.UID = "2"
	other := about(pod("a"), "no node")
	other.Reason = "Preempted"
	normal := about(pod("a"), "no node")
	normal.Type = corev1.EventTypeNormal
	stored := emit(t, about(pod("a"), "no node"), about(pod("a"), "no memory"), about(again, "no node"), other, normal)
	if len(stored) != 5 {
		t.Errorf("%d Events, want 5: message, object, reason and type differ", len(stored))
	}
}

func TestEventsRespectKubernetesLimits(t *testing.T) {
	stored := emit(t, about(pod(strings.Repeat("a", 253)), strings.Repeat("é", 1000)))
	if e := stored[0]; len(e.Name) > 253 || len(e.Message) > 1024 || !strings.HasSuffix(e.Message, "é…") {
		t.Errorf("name of %d bytes, message of %d, which ends in %q", len(e.Name), len(e.Message), e.Message[1000:])
	}
	if !utf8.ValidString(stored[0].Message) {
		t.Error("the message was cut within a character")
	}
	exact := strings.Repeat("x", 1024)
	if got := emit(t, about(pod("a"), exact))[0].Message; got != exact {
		t.Errorf("a message of 1024 bytes was cut to %d", len(got))
	}
}

func TestEventsAboutNodesAreInTheDefaultNamespace(t *testing.T) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}
	if e := emit(t, about(node, "not ready"))[0]; e.Namespace != "default" || e.InvolvedObject.Namespace != "" {
		t.Errorf("Event in %q about an object in %q, want default and none", e.Namespace, e.InvolvedObject.Namespace)
	}
}

func TestP11EventIsStoredWithoutEncryptedValues(t *testing.T) {
	web := pod("web")
	web.Spec.Hostname = "canary"
	web.Annotations = map[string]string{object.EncryptedAnnotation: `{"spec": {"hostname": "digest"}}`}
	got := emit(t, about(web, "cannot use canary"))[0].Message
	if got != "cannot use (hidden)" {
		t.Errorf("message: %q", got)
	}
}

func TestOnceSkipsRepeatOfShortenedMessage(t *testing.T) {
	s := statetest.New(t)
	for range 2 {
		statetest.Update(t, s, func(tx *state.Txn) {
			event.For(tx, pod("a"), "scheduler", now).Once().Warning("Stuck", strings.Repeat("x", 100_000))
		})
	}
	if stored := slices.Collect(state.List[*corev1.Event](s.View(), "")); len(stored) != 1 || stored[0].Count != 1 {
		t.Errorf("got %v, want one Event with a count of 1", stored)
	}
}
