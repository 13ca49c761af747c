package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/e2e/chaos/history"
)

const (
	minParts   = 4 // minimum number of objects in a valid commit; small commits have up to three times as many
	largeParts = 60
	// padding is added to every object of a large commit, to make the commit larger than a log entry.
	padding = 10 << 10
	// podCount is the number of Pods. They run throughout the test, because no commit changes them.
	podCount = 6
)

// commonFiles are in every commit that declares anything.
var commonFiles = map[string]string{
	"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: chaos}\n",
	"web.yaml": fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: %d
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: app, image: "web:1.0"}]}
`, podCount),
}

// commitKind is the kind of a commit.
type commitKind string

const (
	small   commitKind = "small"
	large   commitKind = "large"   // larger than a log entry
	broken  commitKind = "broken"  // one of its files is invalid
	emptied commitKind = "emptied" // declares no objects
)

// commitKinds are the kinds to choose from. Repeated entries make a kind more likely.
var commitKinds = []commitKind{small, small, small, small, small, small, large, large, broken, emptied}

// repository is the Git worktree in which commits are made. It is not safe for concurrent use.
type repository struct {
	path string
	rng  *rand.Rand
}

// newRepository creates a repository with a first commit.
func newRepository(t testing.TB, path string, seed uint64) *repository {
	t.Helper()
	r := &repository{path: path, rng: rand.New(rand.NewPCG(seed, 1<<32))}
	_, err := output(exec.Command("git", "init", "-q", "-b", "main", path))
	if err == nil {
		err = r.commit(0, small, minParts)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *repository) git(args ...string) (string, error) {
	options := []string{"-C", r.path, "-c", "user.name=Ada", "-c", "user.email=ada@example.com", "-c", "gc.auto=0"}
	return output(exec.Command("git", append(options, args...)...))
}

// next chooses the kind of the next commit and its number of objects.
func (r *repository) next() (commitKind, int) {
	switch kind := commitKinds[r.rng.IntN(len(commitKinds))]; kind {
	case large:
		return kind, largeParts
	case small:
		return kind, minParts + r.rng.IntN(2*minParts)
	default:
		return kind, 0
	}
}

// commit creates the commit for a generation.
func (r *repository) commit(generation int, kind commitKind, parts int) error {
	files := map[string]string{"parts.yaml": manifest(generation, kind, parts)}
	maps.Copy(files, commonFiles)
	if kind == broken {
		files["broken.yaml"] = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: broken}\nbinary: {no: such field}\n"
	}
	if kind == emptied {
		files = map[string]string{"README": fmt.Sprintf("generation %d declares nothing", generation)}
	}
	if err := r.replace(files); err != nil {
		return fmt.Errorf("write generation %d: %w", generation, err)
	}
	if _, err := r.git("add", "-A"); err != nil {
		return err
	}
	// Small commits delete most of what large ones declare, and would be held without this trailer.
	const confirm = "Delete-Objects: 10000"
	_, err := r.git("commit", "-q", "-m", fmt.Sprintf("generation %d, %s", generation, kind), "-m", confirm)
	return err
}

// replace replaces all files of the worktree.
func (r *repository) replace(files map[string]string) error {
	if _, err := r.git("rm", "-q", "--ignore-unmatch", "*"); err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(r.path, name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// manifest returns the objects of a commit, as YAML. There are at least minParts of them, even in a commit that will be
// rejected.
func manifest(generation int, kind commitKind, parts int) string {
	const object = `---
apiVersion: v1
kind: ConfigMap
metadata: {name: part-%d}
data: {generation: "%d", padding: "%s"}
`
	fill := ""
	if kind == large {
		fill = strings.Repeat("x", padding)
	}
	var b strings.Builder
	for i := range max(parts, minParts) {
		fmt.Fprintf(&b, object, i, generation, fill)
	}
	return b.String()
}

// hide makes the repository unreadable for d, or until ctx is done.
func (r *repository) hide(ctx context.Context, d time.Duration) error {
	git := filepath.Join(r.path, ".git")
	hidden := filepath.Join(r.path, "hidden")
	if err := os.Rename(git, hidden); err != nil {
		return err
	}
	sleep(ctx, d)
	return os.Rename(hidden, git)
}

const (
	// maxPushGap is the longest pause between two pushes.
	maxPushGap = 900 * time.Millisecond
	// The repository is hidden for up to maxHidden before one push in hideOneIn.
	hideOneIn = 15
	maxHidden = 2 * time.Second
)

// pushCommits pushes commits until ctx is done.
func (c *cluster) pushCommits(ctx context.Context) error {
	for sleep(ctx, randomDuration(c.repo.rng, maxPushGap)) {
		if c.repo.rng.IntN(hideOneIn) == 0 {
			if err := c.repo.hide(ctx, randomDuration(c.repo.rng, maxHidden)); err != nil {
				return err
			}
		}
		kind, parts := c.repo.next()
		if _, err := c.push(kind, parts); err != nil {
			return err
		}
	}
	return nil
}

// push creates the next commit and returns its generation.
func (c *cluster) push(kind commitKind, parts int) (int, error) {
	c.mu.Lock()
	generation := len(c.history.Pushes)
	c.history.Pushes = append(c.history.Pushes, history.Push{Generation: generation, Began: c.now(), Parts: parts})
	c.mu.Unlock()
	return generation, c.repo.commit(generation, kind, parts)
}
