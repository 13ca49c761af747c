package check_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

func TestEndpointsThatGetNoTrafficHaveANote(t *testing.T) {
	const endpoints = `{apiVersion: v1, kind: Endpoints, metadata: {name: db},
  subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 5432}]}]}
---
{apiVersion: v1, kind: Service, %s}`
	for service, want := range map[string]string{
		"metadata: {name: db}, spec: {ports: [{port: 80}]}":                   "",
		"metadata: {name: db}, spec: {clusterIP: None}":                       "",
		"metadata: {name: other}, spec: {ports: [{port: 80}]}":                "declare a Service",
		"metadata: {name: db}, spec: {ports: [{port: 80}], selector: {a: b}}": "remove the selector",
		"metadata: {name: db}, spec: {ports: [{name: sql, port: 80}]}":        `such as "sql" and TCP`,
	} {
		files := load.Files(map[string][]byte{"db.yaml": fmt.Appendf(nil, endpoints, service)}, "")
		set, problems, err := new(load.Loader).Load(t.Context(), files)
		if err != nil || len(problems) > 0 {
			t.Fatal(problems, err)
		}
		if (len(set.Notes) > 0) != (want != "") || !strings.Contains(fmt.Sprint(set.Notes), want) {
			t.Errorf("%s: notes %v, want %q", service, set.Notes, want)
		}
	}
}
