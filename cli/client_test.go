package cli

import (
	"net/http"
	"net/http/httptest"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// While a cluster is being upgraded, some of its servers do not know the newest kinds. `status` must still work.
func TestListOfUnknownKindIsEmpty(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	c, err := (&client.Connection{Kubeconfig: writeKubeconfig(t, server, testToken)}).Open()
	if err != nil {
		t.Fatal(err)
	}
	if volumes, _, err := client.List[*corev1.PersistentVolume](t.Context(), c, "", nil); err != nil ||
		len(volumes) > 0 {
		t.Errorf("volumes = %v, %v", volumes, err)
	}
	sets, err := client.ListKind(t.Context(), c, object.Workloads()[0], "", nil)
	if err != nil || len(sets) > 0 {
		t.Errorf("workloads = %v, %v", sets, err)
	}
}
