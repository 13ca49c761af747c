package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/mistakes"
)

// TestRandomLivesOfASite gives good and bad releases, and reverts, to a Compose project of a random layout. Each
// verdict must agree with what visitors get (P15).
func TestRandomLivesOfASite(t *testing.T) {
	t.Parallel()
	forEachSeed(t, func(t *testing.T, seed uint64) {
		t.Parallel()
		inVirtualTime(t, func(t *testing.T) {
			l := &siteLife{siteCluster: newSiteCluster(t, mistakes.Compose, 1), random: rand.New(rand.NewPCG(seed, 15))}
			defer l.explainFailure()
			l.chooseLayout()
			for range *lifeSteps / 2 {
				if l.random.IntN(3) == 0 {
					l.releaseGood()
				} else {
					l.releaseBad()
				}
			}
		})
	}, 10064, 10194, 10201)
}

var (
	siteTiers  = []string{"web", "api"}
	goodQuirks = []string{"none", "recovers-slowly", "500-from-0-to-6", "502-from-0-to-40"}
	badQuirks  = []string{alwaysFails, "0-from-0-to-9999", "crashes-after-1s", breaksCache}
)

type siteLife struct {
	*siteCluster
	random   *rand.Rand
	journal  []string
	releases int
	declared map[string]string // by tier: the variables that make its release
}

func (l *siteLife) note(format string, args ...any) {
	l.journal = append(l.journal, time.Now().Format(time.TimeOnly)+" "+fmt.Sprintf(format, args...))
}

func (l *siteLife) explainFailure() {
	if l.t.Failed() || testing.Verbose() {
		l.t.Log(strings.Join(l.journal, "\n"))
	}
}

func (l *siteLife) chooseLayout() {
	l.edit(webDependsOnAPI...)
	for _, alternatives := range [][][]string{
		{nil, withoutPublishedPort},
		{nil, withoutRollback},
		{nil, apiOverlaps},
		{nil, withVolume, withSharedVolume},
		{nil, inService("web", quickCheck)},
		{nil, inService("api", quickCheck)},
	} {
		edits := pickFrom(l.random, alternatives)
		l.note("layout: %q", edits)
		l.edit(edits...)
	}
	l.declared = map[string]string{}
	for _, tier := range siteTiers {
		l.declared[tier] = "none\n      RELEASE: first-" + tier
		l.edit(composeQuirk(tier, l.declared[tier])...)
	}
	l.push()
	l.mustServe(l.finalVerdict())
}

func pickFrom[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// release pushes a new release of one tier. In one of three cases, the other tier gets a good one.
func (l *siteLife) release(quirk string) {
	tier := pickFrom(l.random, siteTiers)
	changed := []string{tier}
	if l.random.IntN(3) == 0 {
		changed = siteTiers
	}
	next := l.newReleases(changed...)
	next[tier] = strings.Replace(next[tier], "none", quirk, 1)
	l.declare(next)
}

// newReleases returns what is declared, with a good new release of some tiers.
func (l *siteLife) newReleases(tiers ...string) map[string]string {
	next := maps.Clone(l.declared)
	for _, tier := range tiers {
		l.releases++
		next[tier] = fmt.Sprintf("none\n      RELEASE: r%d.", l.releases)
	}
	return next
}

func (l *siteLife) declare(next map[string]string) {
	time.Sleep(2 * time.Second) // stored times are whole seconds
	for _, tier := range siteTiers {
		l.edit(l.declared[tier], next[tier])
	}
	l.declared = next
	l.note("push %.7s: %q", l.push(), next)
}

func (l *siteLife) releaseGood() {
	l.release(pickFrom(l.random, goodQuirks))
	l.mustServe(l.finalVerdict())
}

// releaseBad pushes a release that visitors cannot use. It is reverted after its verdict, or once they have noticed.
func (l *siteLife) releaseBad() {
	good := l.declared
	l.release(pickFrom(l.random, badQuirks))
	if l.random.IntN(3) == 0 {
		l.await("visitors notice, or there is a verdict", func() bool { return !l.serves() || hasVerdict(l.head()) })
		time.Sleep(20 * time.Second)
	} else if verdict := l.finalVerdict(); l.head().Status.Phase != object.RevisionFailed {
		l.t.Fatalf("a bad release has the verdict %s", verdict)
	}
	if l.head().Status.RolledBack {
		l.await("the rollback has a verdict", func() bool { return hasVerdict(l.active()) })
		time.Sleep(45 * time.Second) // a good release may warm up
		if l.active().Status.Phase == object.RevisionConverged && !l.serves() {
			l.t.Fatal("the rollback has converged, but visitors get errors")
		}
	}
	l.declare(good)
	if verdict := l.finalVerdict(); l.visitors.isOutage.Load() {
		if l.head().Status.Phase != object.RevisionFailed {
			l.t.Fatalf("visitors still get errors, but the revert has the verdict %s", verdict)
		}
		l.releaseWithoutCache()
	}
	l.mustServe(l.finalVerdict())
}

// releaseWithoutCache pushes a release that clears the cache as it takes over. Until then, a bad one may fill it again.
func (l *siteLife) releaseWithoutCache() {
	l.note("clear the cache")
	l.declare(l.newReleases(siteTiers...))
	breaksIt := func(pod *corev1.Pod) bool { return hasQuirk(pod, breaksCache) }
	l.await("the release has a verdict", func() bool {
		pods := slices.Concat(podsInService(l.view(), "web"), podsInService(l.view(), "api"))
		l.visitors.isOutage.Store(slices.ContainsFunc(pods, breaksIt))
		return hasVerdict(l.head())
	})
}

func (l *siteLife) mustServe(verdict string) {
	l.t.Helper()
	l.note("%s", verdict)
	if isServing := l.serves(); l.head().Status.Phase != object.RevisionConverged || !isServing {
		l.t.Fatalf("a good release has the verdict %s; visitors get pages: %t", verdict, isServing)
	}
}

// serves reports whether each tier has Pods in service, and all of those respond without an error.
func (l *siteLife) serves() bool {
	fails := func(pod *corev1.Pod) bool { return l.visitors.statusOf(pod, "home", time.Now()) != http.StatusOK }
	return !slices.ContainsFunc(siteTiers, func(tier string) bool {
		pods := podsInService(l.view(), tier)
		return len(pods) == 0 || slices.ContainsFunc(pods, fails)
	})
}
