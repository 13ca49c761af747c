package lookup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestContainerNamesFindTheirServices(t *testing.T) {
	set, problems := loadtest.Load(t, map[string]string{
		"shop/compose.yaml": `services:
  my_web: {image: "web:1"}
  db: {image: "db:1", container_name: postgres}
  log_shipper: {image: "shipper:1", container_name: Shipper, network_mode: "service:db"}
`,
		"blog/compose.yaml": `services: {sql: {image: "db:1", container_name: postgres}}`,
	})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	var objects []object.Object
	for i := range set.Objects {
		objects = append(objects, set.Objects[i].Object)
	}
	for arg, want := range map[string]string{
		"shop-my_web-1": "deployment/my-web my-web",
		"Shipper":       "deployment/db log-shipper",
		"postgres":      "several services have the container name postgres: specify blog/sql or shop/db",
		"postgres blog": "deployment/sql sql",
		"shop-db-1":     "<nil>",
	} {
		name, namespace, _ := strings.Cut(arg, " ")
		s, err := findByContainerName(objects, name, namespace)
		got := fmt.Sprint(err)
		if s.Object != nil {
			got = s.Arg() + " " + s.Container
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", arg, got, want)
		}
	}
}
