package nodeproto

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestNetworkChangeAnyCoversAllFields(t *testing.T) {
	if (NetworkChange{}).Any() {
		t.Error("the zero value reports a change")
	}
	fields := reflect.TypeFor[NetworkChange]()
	for i := range fields.NumField() {
		var change NetworkChange
		switch field := reflect.ValueOf(&change).Elem().Field(i); field.Kind() {
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
		}
		if !change.Any() {
			t.Errorf("a change of %s is not noticed", fields.Field(i).Name)
		}
	}
}

// Each list of objects in a NetworkResponse belongs to a kind, which must report a change when objects are added or
// removed.
func TestMergeCoversAllKinds(t *testing.T) {
	whole := exampleMessages()["NetworkResponse"].(*NetworkResponse)
	lists := reflect.ValueOf(whole).Elem()
	kinds := 0
	for i := range lists.NumField() {
		name := lists.Type().Field(i).Name
		if lists.Field(i).Kind() != reflect.Slice || name == "Gone" || name == "Missing" {
			continue
		}
		kinds++
		resp := NetworkResponse{}
		reflect.ValueOf(&resp).Elem().Field(i).Set(lists.Field(i))
		n := NewNetwork()
		if !n.Merge(&resp).Any() {
			t.Errorf("adding %s is not reported as a change", name)
		}
		got := n.Response("", 0)
		if diff := cmp.Diff(lists.Field(i).Interface(), reflect.ValueOf(got).Field(i).Interface()); diff != "" {
			t.Errorf("%s (-sent +kept):\n%s", name, diff)
		}
	}
	if kinds != len(NetworkKinds()) {
		t.Errorf("NetworkResponse has %d lists of objects and there are %d kinds", kinds, len(NetworkKinds()))
	}
}

func TestMergeOfMovedEndpointSliceChangesBothServices(t *testing.T) {
	slice := func(service string) *NetworkResponse {
		labels := map[string]string{discoveryv1.LabelServiceName: service}
		meta := metav1.ObjectMeta{Namespace: "a", Name: "slice", Labels: labels}
		return &NetworkResponse{EndpointSlices: []discoveryv1.EndpointSlice{{ObjectMeta: meta}}}
	}
	n := NewNetwork()
	n.Merge(slice("web"))
	second := slice("api")
	second.Services = []corev1.Service{{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "api"}}}
	got := n.Merge(second)
	want := NetworkChange{Services: []types.NamespacedName{
		{Namespace: "a", Name: "api"},
		{Namespace: "a", Name: "web"},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("change (-want +got):\n%s", diff)
	}
	if len(n.Slices) != 1 {
		t.Errorf("the slice belongs to %d Services, want 1", len(n.Slices))
	}
}
