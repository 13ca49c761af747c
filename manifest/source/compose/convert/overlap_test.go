package convert

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project/projecttest"
)

func TestP18ServiceThatServesRequestsOverlapsByDefault(t *testing.T) {
	const (
		volumes = "volumes:\n  data: {}\n  uploads: {x-mainstay: {shared: true}}\n" +
			"  nas: {driver_opts: {type: nfs, device: ':/a', o: addr=nas}}\n"
		routed     = "image: a, x-mainstay: {host: shop.test, port: 80}"
		built      = "build: {dockerfile_inline: FROM a}"
		startFirst = ", deploy: {update_config: {order: start-first}}"
		sidecar    = "db: {image: a, network_mode: service:web, volumes: [data:/a]}"
		dependent  = "proxy: {image: a, depends_on: [web]}"
	)
	for name, tc := range map[string]struct {
		web, other string
		overlaps   bool
	}{
		"a route":                   {web: routed, overlaps: true},
		"replicas with a route":     {web: routed + ", scale: 3", overlaps: true},
		"built, with a dependent":   {web: built, other: dependent, overlaps: true},
		"a shared volume":           {web: routed + ", volumes: [uploads:/a]", overlaps: true},
		"a volume that it reads":    {web: routed + ", volumes: ['data:/a:ro']", overlaps: true},
		"a host path that it reads": {web: routed + ", volumes: ['/srv/a:/a:ro']", overlaps: true},
		"start-first":               {web: "image: a" + startFirst, overlaps: true},
		"start-first, shared":       {web: "image: a, volumes: [uploads:/a]" + startFirst, overlaps: true},
		"a worker":                  {web: built},
		"pulled, with a dependent":  {web: "image: a", other: dependent},
		"stop-first":                {web: routed + ", deploy: {update_config: {order: stop-first}}"},
		"a port of the host":        {web: routed + ", ports: ['80:80']"},
		"a device":                  {web: routed + ", devices: [/dev/ttyUSB0]"},
		"a volume":                  {web: routed + ", volumes: [data:/a]"},
		"replicas with a volume":    {web: routed + ", scale: 3, volumes: [data:/a]"},
		"an anonymous volume":       {web: routed + ", volumes: [/a]"},
		"a folder":                  {web: routed + ", volumes: [./data:/a]"},
		"a host path":               {web: routed + ", volumes: [/srv/a:/a]"},
		"a shared and another one":  {web: routed + ", volumes: [uploads:/a, data:/b]"},
		"start-first with a volume": {web: routed + ", volumes: [data:/a]" + startFirst},
		"start-first with a share":  {web: routed + ", volumes: [nas:/a]" + startFirst},
		"a writer in the same Pod":  {web: routed, other: sidecar},
	} {
		t.Run(name, func(t *testing.T) {
			text := volumes + "services:\n  web: {" + tc.web + "}\n  " + tc.other
			p := projecttest.Read(t, map[string]string{"shop/compose.yaml": text})
			result, err := Convert(t.Context(), p, object.ClusterSpec{}, Imports{})
			if err != nil || len(result.Problems) > 0 {
				t.Fatal(err, result.Problems)
			}
			surge := fieldOf(result, "Deployment/web", "spec strategy rollingUpdate maxSurge")
			if got := surge == 1.0 || surge == "100%"; got != tc.overlaps {
				t.Errorf("maxSurge is %v, want overlap to be %t", surge, tc.overlaps)
			}
		})
	}
}

func TestEveryReasonForStoppingFirstIsNoted(t *testing.T) {
	const (
		routed = "image: a, restart: always, x-mainstay: {host: shop.test, port: 80}, "
		stops  = ": service web stops first because it "
	)
	for name, tc := range map[string]struct {
		web  string
		want []string
	}{
		"a port and a volume": {routed + "ports: ['3000:80'], volumes: [uploads:/a, data:/b]", []string{
			"ports" + stops + "publishes a port: remove it", "volumes[1]" + stops + "writes to volume data",
		}},
		"a folder and an anonymous volume": {routed + "volumes: [/a, /srv/b:/b, '/srv/c:/c:ro']", []string{
			"volumes[0]" + stops + "can write to this mount", "volumes[1]" + stops + "can write to this mount",
		}},
		"port 80 instead of a host name": {
			"build: {dockerfile_inline: FROM a}, restart: always, ports: ['80:8080']",
			[]string{"ports" + stops + "publishes a port: replace it with x-mainstay: {host"},
		},
		"a device": {routed + "devices: [/dev/ttyUSB0]", []string{"devices" + stops + "has a device"}},
		"once on a node": {routed + "deploy: {placement: {max_replicas_per_node: 1}}", []string{
			"deploy.placement.max_replicas_per_node" + stops + "may run only once",
		}},
		"start-first": {routed + "volumes: [data:/a], deploy: {update_config: {order: start-first}}", []string{
			"deploy.update_config.order: start-first has no effect", "volumes[0]" + stops + "writes to volume data",
		}},
		"it overlaps":         {web: routed + "volumes: [uploads:/a]"},
		"stop-first":          {web: routed + "volumes: [data:/a], deploy: {update_config: {order: stop-first}}"},
		"one of two replicas": {web: routed + "volumes: [data:/a], scale: 2"},
		"a database":          {web: routed + "volumes: [data:/var/lib/mysql]"},
		"a worker":            {web: "image: a, restart: always, volumes: [data:/a]"},
	} {
		t.Run(name, func(t *testing.T) {
			text := "volumes: {data: {}, uploads: {x-mainstay: {shared: true}}}\nservices: {web: {" + tc.web + "}}"
			p := projecttest.Read(t, map[string]string{"shop/compose.yaml": text})
			result, err := Convert(t.Context(), p, object.ClusterSpec{}, Imports{})
			if err != nil {
				t.Fatal(err)
			}
			for i := range tc.want {
				tc.want[i] = "noted services.web." + tc.want[i]
			}
			wantFindings(t, result, tc.want...)
		})
	}
}

func TestSharedVolumeAtTheDirectoryOfADatabaseIsNoted(t *testing.T) {
	const text = `volumes: {data: {x-mainstay: {shared: true}}}
services:
  db: {image: a, restart: always, volumes: [data:/var/lib/postgresql/data]}
  web: {image: a, restart: always, volumes: [data:/var/lib/postgresql-exports]}
`
	p := projecttest.Read(t, map[string]string{"shop/compose.yaml": text})
	result, err := Convert(t.Context(), p, object.ClusterSpec{}, Imports{})
	if err != nil {
		t.Fatal(err)
	}
	wantFindings(t, result, "noted services.db.volumes[0]: the volume is declared shared, but looks like a database's")
}
