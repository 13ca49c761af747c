package api

import (
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/link"
)

// Clients cannot add time series by asking for made-up paths.
func TestRequestsAreCountedUnderAFixedSetOfLabels(t *testing.T) {
	for path, want := range map[string]string{
		ServerPrefix + "enlist":                 "call server",
		ServerPrefix + "rotate":                 "call server",
		ServerPrefix + "made-up":                "call server",
		mainstayPrefix + "servers":              "call servers",
		mainstayPrefix + "made-up":              "call other",
		"/api/v1/namespaces/shop/pods/web":      "get pods",
		"/api/v1/namespaces/shop/pods/web/log":  "get log",
		"/apis/made-up/v1/namespaces/shop/webs": "list other",
	} {
		if verb, resource := labelsOf(httptest.NewRequest("GET", path, nil)); verb+" "+resource != want {
			t.Errorf("%s is counted as %s %s, want %s", path, verb, resource, want)
		}
	}
}

// A long poll would distort the histogram of response times.
func TestLongPollsOfNodesAreNamedAndNotTimed(t *testing.T) {
	for _, path := range []string{link.PathPods, link.PathNetwork, link.PathFiles} {
		_, resource := labelsOf(httptest.NewRequest("POST", path, nil))
		if mainstayPrefix+resource != path || !slices.Contains(longRunning, resource) {
			t.Errorf("%s is counted as %s, and the long-running resources are %v", path, resource, longRunning)
		}
	}
}
