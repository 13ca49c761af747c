//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// tvProject has the name of a top-level domain. Its nameserver, %s, knows plex.tv and intranet.example.
const tvProject = `
services:
  plex: {image: "witness:1", environment: {WHO: plex}}
  web: {image: "witness:1", environment: {WHO: web}, container_name: front, dns: %s}
`

const manifestBesideTV = `
apiVersion: v1
kind: Pod
metadata: {name: api, labels: {app: api}}
spec:
  containers: [{name: api, image: "witness:1", env: [{name: WHO, value: api}]}]
---
apiVersion: v1
kind: Service
metadata: {name: backend}
spec: {selector: {app: api}, ports: [{port: 8080}]}
`

// Names mean what they mean under docker-compose, which needs no running process for that (P5).
func TestComposeNamesResolveAsUnderCompose(t *testing.T) {
	t.Parallel()
	want := map[string]string{ // who responds when a container connects to a name
		"web plex":             "plex",
		"web front":            "web",
		"web plex.tv_default":  "plex",
		"web plex.tv":          "outside",
		"web intranet.example": "outside",
	}
	t.Run("docker-compose", func(t *testing.T) {
		t.Parallel()
		w := newTVHost(t)
		w.compose(t, "tv", "up", "--detach")
		eventually(t, "the names resolve", func() error { return w.reaches(t, want) })
	})
	t.Run("mainstay", func(t *testing.T) {
		t.Parallel()
		w := newTVHost(t)
		program, err := os.ReadFile(w.bin)
		check(t, err)
		w.bin = filepath.Join(t.TempDir(), "mainstay")
		writeProgram(t, w.bin, program)
		onlyInMainstay := map[string]string{
			"web web.tv":          "web",
			"web plex.tv.svc":     "plex",
			"web backend.default": "api",
			"api backend":         "api",
			"api plex.tv":         "plex",
		}
		resolve := func() error { return errors.Join(w.reaches(t, want), w.reaches(t, onlyInMainstay)) }
		w.up(t)
		w.converge(t, w.commit(t, "a manifest", map[string]string{"api.yaml": manifestBesideTV}))
		eventually(t, "the names resolve", resolve)

		w.kill(t)
		if err := resolve(); err != nil {
			t.Errorf("after a crash: %v", err)
		}

		w.up(t)
		added := fmt.Sprintf(tvProject, w.host.IP) + `  new: {image: "witness:1", environment: {WHO: new}}`
		w.converge(t, w.commit(t, "another service", map[string]string{"tv/compose.yaml": added}))
		onlyInMainstay["web new"] = "new"
		eventually(t, "the agent serves names again", resolve)

		w.stop(t)
		writeProgram(t, w.bin, program) // an upgrade with cp, which fails if a process runs the file
		if err := resolve(); err != nil {
			t.Errorf("during an upgrade: %v", err)
		}

		_, err = w.docker(t, "rm", "--force", "outside")
		check(t, err)
		w.mainstay(t, "up", "--cleanup", "--data-dir", w.data, "--docker-host", w.host.DockerHost())
		if w.listens(t, "udp", 53) == nil {
			t.Error("P12: a DNS server is left after --cleanup")
		}
	})
}

// newTVHost returns a host with tvProject in its repository. A container on the host's network plays the internet.
func newTVHost(t *testing.T) *witnesses {
	c := newCluster(t, map[string]string{"mainstay.yaml": aCluster})
	c.buildWitnessImages(t)
	c.commit(t, "project", map[string]string{"tv/compose.yaml": fmt.Sprintf(tvProject, c.host.IP)})
	_, err := c.docker(t, "run", "--detach", "--name", "outside", "--network", "host",
		"--env", "WHO=outside", "--env", "DNS_ADDRESS="+c.host.IP.String(), "witness:1")
	check(t, err)
	return &witnesses{cluster: c}
}

// reaches returns an error unless, for each key "CLIENT NAME", the value is who responds to that client at that name.
func (w *witnesses) reaches(t testing.TB, want map[string]string) error {
	ids := w.find(t)
	got := map[string]string{}
	for key := range want {
		client, name, _ := strings.Cut(key, " ")
		who, err := w.docker(t, "exec", ids[client], "timeout", "30", "wget", "-qO-", "http://"+name+":8080/who")
		if err != nil {
			who = err.Error()
		}
		got[key] = who
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return errors.New("(-want +got):\n" + diff)
	}
	return nil
}

// The cluster's DNS server and its fallback listen on port 53, but do not keep a service from publishing that port.
func TestComposeServicePublishesTheDNSPort(t *testing.T) {
	t.Parallel()
	c := newCluster(t, defaultSettings())
	c.host.BusyboxImage(t, "busybox:1")
	c.up(t)
	project := "services:\n" + idleService("dns", "ports: ['53:53/udp', '53:53']")
	c.converge(t, c.commit(t, "serve DNS", map[string]string{"dns/compose.yaml": project}))
}
