package check_test

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestTokenSecretIsNoted(t *testing.T) {
	const secret = `apiVersion: v1
kind: Secret
metadata: {name: token, annotations: {kubernetes.io/service-account.name: default}}
type: kubernetes.io/service-account-token
`
	files := map[string][]byte{
		"empty.yaml":  []byte(secret),
		"filled.yaml": []byte(strings.Replace(secret, "name: token", "name: filled", 1) + "stringData: {token: x}\n"),
	}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	if len(set.Notes) != 2 || set.Notes[0].Path != "empty.yaml" || !strings.Contains(set.Notes[0].Message, "empty") {
		t.Errorf("notes = %v, want one for empty.yaml, and one for the plain-text value", set.Notes)
	}
}
