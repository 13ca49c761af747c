package cli

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

func TestTopRecommend(t *testing.T) {
	table := &usage.Table{}
	var needs []usage.Need
	workload := func(namespace, name, container string, labels map[string]string) *appsv1.Deployment {
		d := &appsv1.Deployment{}
		d.Namespace, d.Name, d.Labels = namespace, name, labels
		if err := yaml.Unmarshal([]byte("containers: ["+container+"]"), &d.Spec.Template.Spec); err != nil {
			t.Fatal(err)
		}
		needs = append(needs, usage.Need{
			Subject:   usage.Subject{Kind: "Deployment", Namespace: namespace, Name: name},
			Container: d.Spec.Template.Spec.Containers[0].Name,
			Amount:    usage.Amount{Millicores: 127, Memory: 105 << 20},
			Seconds:   3 * 24 * 3600,
		})
		return d
	}
	c := startWith(t, func(cfg *apiserver.Config) { cfg.Usage = table },
		workload("default", "web", "{name: app, resources: {requests: {cpu: 500m, memory: 32Mi}, "+
			"limits: {cpu: 1, memory: 64Mi}}}", nil),
		workload("default", "db", "{name: db, resources: {requests: {memory: 0}, limits: {memory: 64Mi}}}",
			map[string]string{object.ComposeProjectLabel: "shop", object.ComposeServiceLabel: "db"}))
	table.PutNeeds(needs)
	const web = `# Deployment default/web, container app: measured for 3d; now cpu 500m, memory 32Mi
resources:
  requests: {cpu: 127m, memory: 105Mi}
  limits: {memory: 210Mi}
`
	const db = `# service shop/db: measured for 3d
deploy:
  resources:
    reservations: {cpus: "0.127", memory: 105M}
    limits: {memory: 105M}
`
	const none = "no recommendation for statefulset/web: it must exist and have run for 30 seconds\n"
	for args, want := range map[string]string{
		"":                                  db + "\n" + web,
		"deploy/web":                        web,
		"web":                               web,
		"shop/db":                           db,
		"-l !" + object.ComposeServiceLabel: web,
		"statefulset/web":                   none,
	} {
		if r := c.run(t, strings.Fields("top --recommend "+args)...); r.out+r.err != want {
			t.Errorf("top --recommend %s printed\n%s\nwant\n%s", args, r.out+r.err, want)
		}
	}
	if r := startCluster(t).run(t, "top", "--recommend"); !strings.Contains(r.err, "too old") {
		t.Errorf("with an old server: %s", r.err)
	}
}
