package apiserver_test

import (
	"strings"
	"testing"
)

func TestWriteToComposeServiceNamesItsLineAndKey(t *testing.T) {
	files := map[string][]byte{"shop/compose.yaml": []byte("services:\n  web: {image: web}\n")}
	const path, patch = "/apis/apps/v1/namespaces/shop/deployments/web", `{"spec":{"replicas":5}}`
	s := serveCommit(t, files, readerOf("apps", "deployments"))
	got := s.failureStatus("viewer", "PATCH", path, patch).Message
	if !strings.Contains(got, "edit shop/compose.yaml (line 2), which declares service shop/web, on ") ||
		!strings.HasSuffix(got, "Set deploy.replicas: 5 for the service") {
		t.Error(got)
	}
}
