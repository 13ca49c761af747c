//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// fiveServices has three levels of dependencies, a volume and a published port.
const fiveServices = `services:
  db: {image: "witness:1", environment: {WHO: db}, volumes: ["data:/seed"]}
  cache: {image: "witness:1", environment: {WHO: cache}}
  api: {image: "witness:1", environment: {WHO: api}, depends_on: [db, cache]}
  worker: {image: "witness:1", environment: {WHO: worker}, depends_on: [db]}
  web: {image: "witness:1", environment: {WHO: web}, depends_on: [api], ports: ["18080:8080"]}
volumes: {data: {}}
`

// BenchmarkComposeUp starts a project of five services with docker-compose and by a commit, in turn, on one engine.
// Each time runs from the command, or the move of the branch, until the engine has started the last service.
func BenchmarkComposeUp(b *testing.B) {
	c := newCluster(b, map[string]string{"mainstay.yaml": aCluster + "spec: {holdDeletions: false}\n"})
	c.buildWitnessImages(b)
	w := &witnesses{cluster: c}
	c.up(b)
	c.converge(b, c.head(b))
	lastStart := func() time.Time {
		all := w.list(b)
		if len(w.find(b)) != 5 {
			b.Fatalf("%d services run, want 5", len(w.find(b)))
		}
		return all[len(all)-1].State.StartedAt
	}
	var theirs, ours []time.Duration
	for b.Loop() {
		dir := fmt.Sprint("project", len(ours))
		c.write(b, map[string]string{dir + "/compose.yaml": fiveServices})
		began := time.Now()
		c.compose(b, dir, "up", "--detach")
		theirs = append(theirs, lastStart().Sub(began))
		c.compose(b, dir, "down", "--volumes")

		next := c.prepareCommit(b, "add", nil)
		began = c.moveBranch(b, next)
		c.converge(b, next)
		ours = append(ours, lastStart().Sub(began))
		c.converge(b, c.commit(b, "remove", map[string]string{dir + "/compose.yaml": ""}))
		eventually(b, "the containers are gone", func() error {
			if out, err := c.docker(b, "ps", "--quiet"); err != nil || strings.TrimSpace(out) != "" {
				return errors.Join(err, errors.New(out))
			}
			return nil
		})
		b.Logf("docker-compose %s, Mainstay %s", theirs[len(ours)-1], ours[len(ours)-1])
	}
	b.ReportMetric(milliseconds(median(theirs)), "compose-ms")
	b.ReportMetric(milliseconds(median(ours)), "mainstay-ms")
	b.ReportMetric(float64(median(ours))/float64(median(theirs)), "ratio")
	b.ReportMetric(0, "ns/op")
}
