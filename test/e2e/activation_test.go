//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var kills = flag.Int("kills", 6, "how often Mainstay is killed during activations; make test-all asks for 100")

// parts is the number of ConfigMaps in each commit. They make it larger than a log entry.
const parts = 60

// generation returns the objects of the n-th commit. Each contains n, so that a mix of two commits can be detected.
func generation(n int) string {
	const object = `---
apiVersion: v1
kind: ConfigMap
metadata: {name: part-%d}
data: {generation: "%d", filler: %s}
`
	filler := strings.Repeat("x", 10<<10)
	var b strings.Builder
	for i := range parts {
		fmt.Fprintf(&b, object, i, n, filler)
	}
	return b.String()
}

// shownGeneration returns the generation that the API shows. The error is errMix if it shows objects of several
// commits.
func (c *cluster) shownGeneration() (string, error) {
	out, err := c.try("get", "configmaps", "--field-selector", "metadata.name!=kube-root-ca.crt", "-o", "json")
	if err != nil {
		return "", err
	}
	var list struct {
		Items []struct{ Data map[string]string }
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return "", err
	}
	counts := map[string]int{}
	for _, item := range list.Items {
		counts[item.Data["generation"]]++
	}
	if len(counts) != 1 || len(list.Items) != parts {
		return "", fmt.Errorf("%w: %d objects by generation: %v", errMix, len(list.Items), counts)
	}
	return list.Items[0].Data["generation"], nil
}

var errMix = errors.New("a mix of commits")

// P2 and P10: if Mainstay is killed at any instant of an activation, the cluster shows the whole old or the whole new
// commit.
func TestActivationIsAtomicUnderKills(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{"parts.yaml": generation(0)})
	c.up(t)
	c.converge(t, c.head(t))
	random := rand.New(rand.NewPCG(1, 0)) // `make chaos` kills at instants that differ from run to run
	shown := 0
	kills, activations := *kills, *kills/2
	for kill := range kills {
		committed := (kill + 1) * activations / kills
		if committed > kill*activations/kills {
			c.commit(t, fmt.Sprint("generation ", committed), map[string]string{"parts.yaml": generation(committed)})
		}
		time.Sleep(time.Duration(random.IntN(120)) * time.Millisecond) // until a random instant of the activation
		c.kill(t)
		c.up(t)
		var now string
		eventually(t, "the API shows a commit", func() (err error) {
			if now, err = c.shownGeneration(); errors.Is(err, errMix) {
				t.Fatalf("kill %d: %v", kill, err)
			}
			return err
		})
		n := 0
		if _, err := fmt.Sscan(now, &n); err != nil {
			t.Fatal(err)
		}
		if n < shown || n > committed {
			t.Fatalf("kill %d: generation %d is shown, want %d to %d", kill, n, shown, committed)
		}
		shown = n
	}
	c.converge(t, c.head(t))
	if now, err := c.shownGeneration(); err != nil || now != fmt.Sprint(activations) {
		t.Errorf("generation %s is shown after the last kill (%v), want %d", now, err, activations)
	}
}
