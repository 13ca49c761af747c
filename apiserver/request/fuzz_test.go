package request

import (
	"strings"
	"testing"
)

// FuzzRequest checks that the parts of a path come from that path, and that a header has a clause for each alternative.
func FuzzRequest(f *testing.F) {
	f.Add("/api/v1/namespaces/shop/pods/web/proxy/a//b")
	f.Add("/apis/apps/v1/deployments")
	f.Add("application/json;as=Table;v=v1, */*;q=0.1")
	f.Fuzz(func(t *testing.T, text string) {
		if clauses := ParseAccept(text); len(clauses) != 1+strings.Count(text, ",") {
			t.Errorf("the clauses are %v", clauses)
		}
		info, ok := ParsePath(text)
		if !ok {
			return
		}
		end := strings.TrimRight(info.Resource+"/"+info.Key.Name+"/"+info.Subresource, "/")
		if info.Namespaced {
			end = "namespaces/" + info.Key.Namespace + "/" + end
		}
		if info.Resource == "" || !strings.HasSuffix(strings.TrimRight(text, "/"), "/"+info.Version+"/"+end) {
			t.Errorf("the path has the parts %+v", info)
		}
	})
}
