package endpoints

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// podFrom reads words such as "stopping ready 8080". A Pod without a port has unknown sockets, unless it is "silent".
// Its address is 10.0.0.1 if it is stopping, and 10.0.0.2 otherwise.
func podFrom(text string) *corev1.Pod {
	words := strings.Fields(text)
	p := pod("web", "10.0.0.2", 8080, corev1.ConditionFalse)
	var sockets []netip.AddrPort
	for _, word := range words {
		switch word {
		case "stopping":
			p.DeletionTimestamp, p.Status.PodIP = new(metav1.Now()), "10.0.0.1"
		case "ready":
			p.Status.Conditions[0].Status = corev1.ConditionTrue
		case "paused":
			p.Status.Conditions[0].Reason = provision.StoppedForCopy
		case "unreachable":
			p.Status.Conditions[0].Reason = podstatus.ReasonNodeNotReady
		case "published":
			p.Spec.Containers[0].Ports[0].HostPort = 81
		case "silent", "crashed":
		default:
			sockets = append(sockets, netip.MustParseAddrPort("0.0.0.0:"+word))
		}
	}
	if len(sockets) > 0 || slices.Contains(words, "silent") {
		p.Status.Conditions = append(p.Status.Conditions, listening.Condition(sockets, time.Time{}))
	}
	return p
}

func withNames(svc *corev1.Service) {
	svc.Annotations = map[string]string{dockeropts.NamesAnnotation: dockeropts.ServiceNames{}.String()}
	svc.Spec.ClusterIP, svc.Spec.Ports = corev1.ClusterIPNone, nil
}

// replacementStep is a Service's Pods, separated by commas, some time after the last step.
type replacementStep struct {
	after time.Duration
	pods  string
	want  string // the held ports
}

func TestReplacementHoldsEachPortUntilItIsServed(t *testing.T) {
	for name, tc := range map[string]struct {
		service  func(*corev1.Service)
		template string // as for podFrom; "none" if the workload is scaled to zero
		steps    []replacementStep
	}{
		"a Compose service needs no health": {withNames, "", []replacementStep{
			{pods: "ready 8080 9000"},
			{pods: "stopping ready 8080 9000", want: "8080 9000"},
			{pods: "stopping", want: "8080 9000"},
			{pods: "", want: "8080 9000"},
			{pods: "ready silent", want: "8080 9000"},
			{pods: "9000", want: "8080"},
			{pods: "8080 9000"},
			{pods: "crashed"},
		}},
		"a ClusterIP needs a ready Pod": {asIs, "", []replacementStep{
			{pods: "stopping ready 8080", want: "80"},
			{pods: "8080", want: "80"},
			{pods: "ready silent", want: "80"},
			{pods: "ready 8080"},
		}},
		"a host port": {withNames, "published", []replacementStep{
			{pods: "stopping ready published 8080", want: "8080 n1:81"},
			{pods: "published silent", want: "8080 n1:81"},
			{pods: "published 8080"},
		}},
		"a host port that the commit removes": {withNames, "", []replacementStep{
			{pods: "stopping ready published 8080", want: "8080"},
		}},
		"unknown sockets": {withNames, "", []replacementStep{
			{pods: "stopping ready", want: "8080"},
			{pods: "ready"},
		}},
		"a pause": {withNames, "", []replacementStep{
			{pods: "paused 8080", want: "8080"},
			{after: time.Hour, pods: "paused", want: "8080"},
			{pods: "ready 8080"},
		}},
		"the successor never listens": {withNames, "", []replacementStep{
			{pods: "stopping ready 8080", want: "8080"},
			{pods: "ready silent", want: "8080"},
			{after: traffic.MaxReplacement, pods: "ready silent"},
		}},
		"the old Pod goes on serving": {withNames, "", []replacementStep{
			{pods: "stopping ready 8080", want: "8080"},
			{after: traffic.MaxStop, pods: "stopping ready 8080"},
			{pods: "", want: "8080"},
		}},
		"another Pod serves":   {withNames, "", []replacementStep{{pods: "stopping ready 8080, ready 8080"}}},
		"scaled to zero":       {withNames, "none", []replacementStep{{pods: "stopping ready 8080"}}},
		"an unreachable agent": {withNames, "", []replacementStep{{pods: "stopping unreachable 8080"}}},
		"an ordinary headless Service": {
			func(svc *corev1.Service) { svc.Spec.ClusterIP = corev1.ClusterIPNone }, "",
			[]replacementStep{{pods: "stopping ready 8080"}},
		},
	} {
		t.Run(name, func(t *testing.T) { checkReplacement(t, service(tc.service), tc.template, tc.steps) })
	}
}

func checkReplacement(t *testing.T, svc *corev1.Service, template string, steps []replacementStep) {
	workload := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"}}
	workload.Spec.Replicas = new(int32(0))
	if template != "none" {
		next := podFrom(template)
		workload.Spec.Replicas = new(int32(1))
		workload.Spec.Template = corev1.PodTemplateSpec{ObjectMeta: next.ObjectMeta, Spec: next.Spec}
	}
	view, now := statetest.New(t, workload).View(), time.Now()
	var r traffic.Replacement
	for _, step := range steps {
		now = now.Add(step.after)
		var pods []*corev1.Pod
		for _, text := range strings.FieldsFunc(step.pods, func(c rune) bool { return c == ',' }) {
			pods = append(pods, podFrom(text))
		}
		r, _ = nextReplacement(view, successionOf(svc, pods), r, now)
		var held []string
		for _, p := range r.HeldPorts() {
			held = append(held, strings.TrimPrefix(fmt.Sprint(p.Node, ":", p.Number), ":"))
		}
		if got := strings.Join(held, " "); got != step.want {
			t.Fatalf("with %q, the held ports are %q, want %q", step.pods, got, step.want)
		}
	}
}
