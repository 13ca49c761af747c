package convert

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project/projecttest"
)

// FuzzConvert checks that converting any project that can be read gives each problem a code and a message. That covers
// the parsers of ports, mounts, schedules and Traefik's labels.
func FuzzConvert(f *testing.F) {
	f.Add(`ports: ["127.0.0.1:8080-8081:80-81/udp"], volumes: ["data:/data:ro"], tmpfs: ["/tmp:size=1m"], user: "1:2"`)
	f.Add(`x-mainstay: {schedule: "0 3 * * 5-7"}, restart: "on-failure:3", extra_hosts: ["a:192.0.2.1"]`)
	f.Add("expose: [80], labels: [traefik.enable=true, 'traefik.http.routers.r.rule=Host(`example.com`)', " +
		"traefik.http.routers.r.middlewares=m, traefik.http.middlewares.m.ratelimit.average=5]")
	f.Fuzz(func(t *testing.T, keys string) {
		text := "services: {web: {image: app, " + keys + "}}\nvolumes: {data: {}}"
		p, err := projecttest.TryRead(t, map[string]string{"shop/compose.yaml": text})
		if err != nil {
			return
		}
		result, err := Convert(t.Context(), p, object.ClusterSpec{}, Imports{})
		if err != nil {
			t.Fatal(err)
		}
		for _, problem := range result.Problems {
			if problem.Code == "" || problem.Code == object.CodeInternalError || problem.Message == "" {
				t.Errorf("%+v", problem)
			}
		}
	})
}
