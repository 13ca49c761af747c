package simulation

import (
	"regexp"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/mistakes"
)

const (
	alwaysFails = "500-from-0-to-9999"
	// breaksCache is the QUIRK of a release whose first request makes all releases fail, as a compiled template can.
	breaksCache = "breaks-cache"

	blamesAPI   = "^Failed: service shop/api: since .* took over, service shop/web responds with status 500"
	namesVolume = "the release that is reverted may have left files in volume data"
)

var (
	withSharedVolume = []string{
		"secrets: [password]", "secrets: [password]\n    volumes: [data:/data]",
		"networks:\n  front:", "volumes: {data: {x-mainstay: {shared: true}}}\nnetworks:\n  front:",
	}
	withoutPublishedPort = []string{"    ports:\n    - 8000:8080\n", ""}
	apiOverlaps          = inService("api", "deploy: {update_config: {order: start-first}}")
	longDeadline         = []string{"progressDeadline: 2m", "progressDeadline: 10m"}
	newDatabaseLimit     = []string{"mem_limit: 256m", "mem_limit: 300m"}
)

// badCommitsBehindEntrance break api. Only the responses of web show that.
var badCommitsBehindEntrance = []trial{{
	name:  "it fails",
	edits: composeQuirk("api", alwaysFails),
	during: func(c *siteCluster) {
		old := c.pods("api")[0].UID
		c.await("the commit has a verdict", func() bool { return hasVerdict(c.head()) })
		c.await("the rollback converges", func() bool { return c.active().Status.Phase == object.RevisionConverged })
		if pods := c.pods("api"); len(pods) != 1 || pods[0].UID != old {
			c.t.Error("the old container has not stayed")
		}
	},
	want: []string{blamesAPI, `compose.yaml:\d+`, rolledBack},
}, {
	name:   "it fails, and stops first",
	before: withVolume,
	edits:  composeQuirk("api", alwaysFails),
	want:   []string{blamesAPI, rolledBack},
}, {
	name:  "it hangs",
	edits: composeQuirk("api", "0-from-0-to-9999"),
	want:  []string{"^Failed: service shop/api", "does not respond", rolledBack},
}, {
	name:   "it fails, and the proxy is new as well",
	before: withoutPublishedPort,
	edits:  slices.Concat(composeQuirk("api", alwaysFails), composeQuirk("web", "none")),
	want:   []string{blamesAPI, rolledBack},
}, {
	name:   "it fails, and gets its first request long after it is healthy",
	before: slices.Concat(withoutPublishedPort, inService("web", quickCheck), inService("api", quickCheck)),
	edits:  slices.Concat(composeQuirk("api", alwaysFails), composeQuirk("web", "recovers-slowly")),
	want:   []string{blamesAPI, rolledBack},
}, {
	name:   "it fails, and the deadline is short",
	before: slices.Concat(withoutPublishedPort, []string{"progressDeadline: 2m", "progressDeadline: 40s"}),
	edits:  slices.Concat(composeQuirk("api", alwaysFails), composeQuirk("web", "none")),
	want:   []string{blamesAPI, rolledBack},
}, {
	name:   "it fails the healthcheck of the new proxy",
	before: slices.Concat(withoutPublishedPort, inService("web", quickCheck)),
	edits:  slices.Concat(composeQuirk("api", alwaysFails), composeQuirk("web", "never-healthy")),
	want:   []string{"^Failed: .*shop/web.*; it depends on service shop/api, which has changed at ", rolledBack},
}, {
	name:  "it fails, and its database is new as well",
	edits: slices.Concat(composeQuirk("api", alwaysFails), newDatabaseLimit),
	want:  []string{blamesAPI, rolledBack},
}, {
	name:   "it fails, and a README follows",
	edits:  composeQuirk("api", alwaysFails),
	during: func(c *siteCluster) { time.Sleep(20 * time.Second); c.push("+README.md", "hello") },
	want:   []string{blamesAPI, rolledBack},
}, {
	name:   "it fails, and so does the fix",
	edits:  composeQuirk("api", alwaysFails),
	during: func(c *siteCluster) { time.Sleep(20 * time.Second); c.push(alwaysFails, "500-from-0-to-8888") },
	want:   []string{blamesAPI, rolledBack},
}, {
	name:   "it fails, and stays",
	before: slices.Concat(withoutRollback, withVolume),
	edits:  composeQuirk("api", alwaysFails),
	during: func(c *siteCluster) { c.visitors.isDirect.Store(true) },
	want:   []string{blamesAPI},
	after: func(c *siteCluster) {
		now := time.Now()
		checks := c.server.Load().Health.Current()
		direct, _ := checks.Explain(health.Ref{Kind: "Service", Namespace: "shop", Name: "web"}, nil)
		if direct.Command != "mainstay logs shop/api" {
			c.t.Errorf("the finding about web's own name is %+v", direct)
		}
		rules := []ingress.Rule{{Backends: []ingress.Backend{{Namespace: "shop", Service: "route-web", Weight: 1}}}}
		traffic := health.Traffic{Rules: rules, Cause: health.NewTracer(c.view(), checks, now).Trace(rules)}
		traffic.Intervals = slices.Repeat([]health.Requests{{Total: 100, Errors: 100}}, 3)
		steps := health.JudgeTraffic(traffic, health.Check{}, now).Steps
		if advice := steps[len(steps)-1].Command; advice != "mainstay logs shop/api" {
			c.t.Errorf("the advice for the host's errors is %q", advice)
		}
	},
}, {
	name:   "it fails, and the old container takes over again",
	before: withoutRollback,
	edits:  composeQuirk("api", alwaysFails),
	want:   []string{"^Failed: service shop/api"},
	after: func(c *siteCluster) {
		time.Sleep(time.Minute)
		pods := podsInService(c.view(), "api")
		if len(pods) != 1 || hasQuirk(pods[0], alwaysFails) || c.head().Status.Phase != object.RevisionFailed {
			c.t.Errorf("the old container does not serve: %+v", c.head().Status)
		}
	},
}}

// revertsThatMendNothing follow a release that has left a broken file in a volume.
var revertsThatMendNothing = []trial{{
	name:   "the rollback and the revert",
	before: slices.Concat(withSharedVolume, longDeadline),
	edits:  composeQuirk("api", breaksCache),
	during: func(c *siteCluster) {
		c.await("the commit is rolled back", func() bool { return c.head().Status.RolledBack })
		c.await("the rollback has a verdict", func() bool { return hasVerdict(c.active()) })
		if message := c.active().Status.Message; !regexp.MustCompile(namesVolume).MatchString(message) {
			c.t.Errorf("the rollback is %s: %s", c.active().Status.Phase, message)
		}
		c.revert("api")
	},
	want:  []string{blamesAPI, namesVolume},
	after: mustConvergeOnceCacheIsCleared,
}, {
	name:   "a revert after the verdict",
	before: slices.Concat(withoutRollback, withSharedVolume),
	edits:  composeQuirk("api", breaksCache),
	during: func(c *siteCluster) { c.finalVerdict(); time.Sleep(time.Minute); c.revert("api") },
	want:   []string{blamesAPI, namesVolume},
	after:  mustConvergeOnceCacheIsCleared,
}, {
	name:   "a revert before the verdict",
	before: slices.Concat(withoutRollback, withSharedVolume),
	edits:  composeQuirk("api", breaksCache),
	during: func(c *siteCluster) { time.Sleep(20 * time.Second); c.revert("api") },
	want:   []string{blamesAPI, namesVolume},
}, {
	name:   "a revert of a service that stops first",
	before: slices.Concat(withoutRollback, withVolume),
	edits:  composeQuirk("api", breaksCache),
	during: func(c *siteCluster) { c.finalVerdict(); time.Sleep(2 * time.Minute); c.revert("api") },
	want:   []string{blamesAPI, namesVolume},
}, {
	name:   "a revert of the entrance itself",
	before: slices.Concat(withoutRollback, withoutPublishedPort),
	edits:  composeQuirk("web", breaksCache),
	during: func(c *siteCluster) { time.Sleep(20 * time.Second); c.revert("web") },
	want:   []string{"^Failed: service shop/web: .* responds with status 500"},
}}

func (c *siteCluster) revert(tier string) {
	edit := composeQuirk(tier, breaksCache)
	c.push(edit[1], edit[0])
}

func mustConvergeOnceCacheIsCleared(c *siteCluster) {
	c.visitors.isOutage.Store(false)
	c.await("the revert converges", func() bool { return c.head().Status.Phase == object.RevisionConverged })
}

// goodCommitsBehindEntrance coincide with errors at web that they have not caused.
var goodCommitsBehindEntrance = []trial{
	{name: "nothing fails", edits: composeQuirk("api", "none"), want: []string{"^Converged: $"}},
	{name: "it warms up", edits: composeQuirk("api", "502-from-0-to-40")},
	{name: "one page fails", edits: composeQuirk("api", alwaysFails+"-on-cart")},
	{
		name:   "an outage begins after it",
		before: longObservation,
		edits:  composeQuirk("api", "none"),
		during: beginOutageWhileObserved,
	},
	{
		name: "an outage began before it",
		during: func(c *siteCluster) {
			c.visitors.isOutage.Store(true)
			time.Sleep(3 * time.Second)
			c.push(composeQuirk("api", "none")...)
		},
	},
	{
		name:  "a second commit follows it into an outage",
		edits: composeQuirk("api", "first"),
		during: func(c *siteCluster) {
			beginOutageWhileObserved(c)
			time.Sleep(3 * time.Second)
			c.push("QUIRK: first", "QUIRK: second")
		},
	},
	{
		name:   "it fixes the commit before it",
		edits:  composeQuirk("api", alwaysFails),
		during: func(c *siteCluster) { time.Sleep(50 * time.Second); c.push(alwaysFails, "recovers-slowly") },
	},
	{
		name:   "its database starts slowly",
		before: slices.Concat(hiddenDatabase, composeQuirk("api", "500-from-15-to-95")),
		edits:  slowComposeDatabase("starts-slowly"),
	},
	{
		name:   "the entrance does not depend on it",
		before: []string{"    depends_on: [api]\n", ""},
		edits:  composeQuirk("api", alwaysFails),
	},
}

// entranceTrials returns the trials of a project whose web depends on api.
func entranceTrials() (all []trial) {
	add := func(prefix string, trials []trial, want ...string) {
		for _, tc := range trials {
			tc.name, tc.form = "entrance: "+prefix+tc.name, mistakes.Compose
			tc.before, tc.want = slices.Concat(webDependsOnAPI, apiOverlaps, tc.before), slices.Concat(tc.want, want)
			all = append(all, tc)
		}
	}
	add("bad: ", badCommitsBehindEntrance)
	add("mends nothing: ", revertsThatMendNothing)
	add("good: ", goodCommitsBehindEntrance, converges)
	return all
}
