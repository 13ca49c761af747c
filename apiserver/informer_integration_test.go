//go:build integration

package apiserver_test

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/informers"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/state"
)

// The informers are client-go's real ones, with its own types for the kinds.
func TestInformersOfEveryBuiltInKindSync(t *testing.T) {
	s := serve(t, apiserver.Config{}, shop()...)
	_, groups, err := s.clientset().Discovery().ServerGroupsAndResources()
	if err != nil {
		t.Fatal(err)
	}
	factory := informers.NewSharedInformerFactory(s.clientset(), 0)
	all := map[string]informers.GenericInformer{}
	for _, group := range groups {
		gv, _ := schema.ParseGroupVersion(group.GroupVersion)
		for _, resource := range group.APIResources {
			if informer, err := factory.ForResource(gv.WithResource(resource.Name)); err == nil {
				all[group.GroupVersion+"/"+resource.Name] = informer
			}
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer factory.Shutdown()
	defer cancel()
	factory.StartWithContext(ctx)
	for kind, synced := range factory.WaitForCacheSync(ctx.Done()) {
		if !synced {
			t.Errorf("the informer for %s did not sync", kind)
		}
	}
	for resource, want := range map[string]int{
		"v1/endpoints":                      1,
		"events.k8s.io/v1/events":           state.Len[*corev1.Event](s.store.View()),
		"coordination.k8s.io/v1/leases":     1,
		"storage.k8s.io/v1/csidrivers":      0,
		"resource.k8s.io/v1/resourceclaims": 0,
	} {
		if all[resource] == nil {
			t.Errorf("discovery lacks %s", resource)
		} else if got := len(all[resource].Informer().GetStore().List()); got != want {
			t.Errorf("%s: %d objects, want %d", resource, got, want)
		}
	}
}
