package usagecheck

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

var database = health.Ref{Kind: "Service", Namespace: "shop", Name: "db"}

// tiers returns the Services and Pods of the site. Only db has a claim.
func tiers() (objects []object.Object) {
	for name, uses := range map[string]string{"web": "api", "api": "web, db", "db": ""} {
		meta := metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: map[string]string{"app": name}}
		pod := &corev1.Pod{ObjectMeta: meta}
		pod.Annotations = map[string]string{object.UsesAnnotation: uses}
		if name == database.Name {
			pod.Spec.Volumes = []corev1.Volume{{Name: "data"}}
			pod.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{ClaimName: data.Name}
		}
		svc := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Selector: meta.Labels}}
		objects = append(objects, pod, svc)
	}
	return objects
}

func TestHostErrorsLeadToTheirCause(t *testing.T) {
	view := newStore(t, siteObjects()...).View()
	for _, root := range []health.Ref{database, data} {
		now := time.Now()
		c := newChecker(&usage.Table{}, nil, now)
		cause := health.Check{Subject: root, State: health.Down}
		for range 3 {
			now = now.Add(usage.ReportInterval)
			c.update(view, receive(c.table, 'X'), health.NewChecks("", now, cause), now)
		}
		all := health.NewChecks("", now, cause, c.failing[site])
		if f, _ := all.Explain(site, nil); f.Root != root {
			t.Errorf("the root is %s, want %s: %s", f.Root, root, f.Cause)
		}
		if f, _ := all.Explain(site, func(r health.Ref) bool { return r.Kind != "Pod" }); f.Root != site {
			t.Errorf("P14: a user who may not read Pods learns that they use %s", f.Root)
		}
	}
}

func TestHostErrorsWithoutAnotherCauseLeadToTheLogOfThePod(t *testing.T) {
	now, address := time.Now(), netip.MustParseAddr("10.0.0.2")
	failure := &responses.Failure{Status: 500, Since: now.Add(-time.Minute), Last: now, Repeated: true}
	outage := responses.Endpoint{Service: responses.ServiceID("shop", "web"), Address: address, Failure: failure}
	objects := siteObjects()
	for _, obj := range objects {
		switch obj := obj.(type) {
		case *corev1.Node:
			report := responses.Record.Encode(responses.Report{Outages: []responses.Endpoint{outage}})
			obj.Status.Conditions = []corev1.NodeCondition{
				{Type: corev1.NodeReady, Status: corev1.ConditionTrue},
				{Type: responses.Condition, Message: report},
			}
		case *corev1.Pod:
			obj.Status.PodIP = address.String()
			obj.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		}
	}
	slice := &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}}
	slice.Labels = map[string]string{discoveryv1.LabelServiceName: "web"}
	slice.Endpoints = []discoveryv1.Endpoint{{TargetRef: &corev1.ObjectReference{Name: "web"}}}
	view := newStore(t, append(objects, slice)...).View()

	c := newChecker(&usage.Table{}, nil, now)
	for range 3 {
		now = now.Add(usage.ReportInterval)
		c.update(view, receive(c.table, '5'), health.NewChecks("", now), now)
	}
	f, _ := health.NewChecks("", now, c.failing[site]).Explain(site, nil)
	namesPod := strings.HasSuffix(f.Cause, "Pod web responds with status 500")
	if !namesPod || !strings.HasPrefix(f.Command, "mainstay logs") {
		t.Errorf("got %q, with the command %q", f.Cause, f.Command)
	}

	for range 2 { // other requests succeed, such as POSTs
		now = now.Add(usage.ReportInterval)
		c.update(view, receive(c.table, '0'), health.NewChecks("", now), now)
	}
	later, _ := health.NewChecks("", now, c.failing[site]).Explain(site, nil)
	if !later.RecoveredAt.IsZero() || !strings.HasSuffix(later.Cause, "Pod web responds with status 500") {
		t.Errorf("P15: the Pod still fails, but the finding is %+v", later)
	}
}
