package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// TestRandomLivesOfMounts changes the name, the image and the mounts of a service. If a path at which it writes leaves
// its volume, the commit must be held, or health must report the loss (P13). A confirmed commit must converge (P16).
func TestRandomLivesOfMounts(t *testing.T) {
	const accept = "\n\nAccept-Data-Loss: all\n" // the losses of earlier commits
	t.Parallel()
	forEachSeed(t, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 118))
		old := mountingService{name: "web", image: "app:2", mounts: map[string]string{"/a": "one"}}
		// A name that returns gets its earlier volume back, so its image is compared with the last one of that name.
		lastImages := map[string]string{old.name: old.image}
		runProject(t, old.project(), func(t *testing.T, c *projectCluster) {
			for range 15 {
				next := old.changed(random)
				c.commit(projectFiles(next.project(), ""), "change"+accept)
				isHeld := c.head().Phase == object.RevisionHeld
				if isHeld {
					c.commit(projectFiles(next.project(), ""), "confirm"+accept+c.head().Confirm)
				}
				if head := c.head(); head.Phase != object.RevisionConverged {
					t.Fatalf("from %v to %v, the commit is %s: %s", old, next, head.Phase, head.Message)
				}
				isReported := strings.Contains(fmt.Sprint(c.health()), health.ReasonDataLost)
				if lost := old.pathsLostIn(next); len(lost) > 0 && !isHeld && !isReported {
					t.Fatalf("from %v to %v, nothing says that %v lose their volume", old, next, lost)
				}
				dropsVolume := lastImages[next.name] == "app:2" && next.image == "app:1"
				if isReported && !dropsVolume {
					t.Fatalf("from %v to %v, a loss is reported", old, next)
				}
				old, lastImages[next.name] = next, next.image
			}
		})
	}, 13)
}

// mountingService is the only service of a project.
type mountingService struct {
	name, image string
	mounts      map[string]string // by path: a named volume, or tmpfs
}

var mountedPaths = []string{"/a", "/a/b", "/c", runtimetest.VolumePath, runtimetest.VolumePath + "/b"}

func (s mountingService) project() string {
	var mounts []string
	for _, at := range slices.Sorted(maps.Keys(s.mounts)) {
		if s.mounts[at] == "tmpfs" {
			mounts = append(mounts, "{type: tmpfs, target: "+at+"}")
		} else {
			mounts = append(mounts, s.mounts[at]+":"+at)
		}
	}
	const text = "volumes: {one: , two: }\nservices: {%s: {image: %s, volumes: [%s]}}"
	return fmt.Sprintf(text, s.name, s.image, strings.Join(mounts, ", "))
}

// changed returns the service after one or two random edits.
func (s mountingService) changed(random *rand.Rand) mountingService {
	s.mounts = maps.Clone(s.mounts)
	for range 1 + random.IntN(2) {
		switch at := pickFrom(random, mountedPaths); random.IntN(5) {
		case 0:
			s.name = pickFrom(random, []string{"web", "app", "api"})
		case 1:
			s.image = pickFrom(random, []string{"app:1", "app:2"})
		case 2:
			delete(s.mounts, at)
		default:
			s.mounts[at] = pickFrom(random, []string{"one", "two", "tmpfs"})
		}
	}
	return s
}

// keeps reports whether what the service writes at a path outlasts its container.
func (s mountingService) keeps(at string) bool {
	for ; at != "/"; at = path.Dir(at) {
		if source, isMounted := s.mounts[at]; isMounted {
			return source != "tmpfs"
		}
		if at == runtimetest.VolumePath && s.image == "app:2" {
			return true
		}
	}
	return false
}

func (s mountingService) pathsLostIn(next mountingService) []string {
	return slices.DeleteFunc(slices.Clone(mountedPaths), func(at string) bool { return !s.keeps(at) || next.keeps(at) })
}
