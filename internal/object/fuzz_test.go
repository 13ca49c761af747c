package object_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// FuzzNames checks that the parts of a name or of an entry yield the same text again.
func FuzzNames(f *testing.F) {
	f.Add("Deployment/cache:started:restart")
	f.Add("web-2")
	f.Add("on-failure:3")
	f.Add("shop/db:/var/lib/data")
	owner := strings.Repeat("a", object.MachineOwnerLength)
	f.Add("pool-" + owner + "-" + strings.Repeat("x", object.MachineSuffixLength))
	f.Add(object.BuiltImage("shop", strings.Repeat("a", object.BuildHashLength)))
	f.Fuzz(func(t *testing.T, text string) {
		if d, ok := object.ParseDependency(text); ok {
			if again, _ := object.ParseDependency(d.String()); again != d {
				t.Errorf("the dependency %+v becomes %+v", d, again)
			}
		}
		if namespace, hash, ok := object.ParseBuiltImage(text); ok && object.BuiltImage(namespace, hash) != text {
			t.Errorf("the image has the namespace %q and the hash %q", namespace, hash)
		}
		if set, ordinal, ok := object.SplitOrdinal(text); ok && fmt.Sprint(set, "-", ordinal) != text {
			t.Errorf("the Pod has the set %q and the ordinal %d", set, ordinal)
		}
		if pool, owner, ok := object.ParseMachineName(text); ok && !strings.HasPrefix(text, pool+"-"+owner+"-") {
			t.Errorf("the machine has the pool %q and the owner %q", pool, owner)
		}
		if cronJob, _, ok := object.SplitCronRun(text); ok && !strings.HasPrefix(text, cronJob+"-") {
			t.Errorf("the Job has the CronJob %q", cronJob)
		}
		if retries, ok := dockeropts.ParseRestart(text); ok && retries < 0 {
			t.Errorf("%d retries", retries)
		}
		if namespace, claim, ok := composeview.ParseVolume(text); ok && strings.Contains(namespace+claim, "/") {
			t.Errorf("the volume has the namespace %q and the claim %q", namespace, claim)
		}
	})
}

// FuzzSchedule checks that the next run of an accepted schedule is in the future, and that requests are in order.
func FuzzSchedule(f *testing.F) {
	f.Add("0 3 * * MON-FRI")
	f.Add("@every 6h")
	f.Add("2030-01-31T12:00:00Z, 2029-01-01T00:00:00+01:00")
	f.Fuzz(func(t *testing.T, text string) {
		now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
		if schedule, err := cronspec.BackupSchedule(text, ""); err == nil && !schedule.Next(now).After(now) {
			t.Errorf("the next run is at %v", schedule.Next(now))
		}
		requests, _ := object.ParseRunRequests(text)
		if len(requests) > object.MaxRunRequests || !slices.IsSortedFunc(requests, time.Time.Compare) {
			t.Errorf("the requests are %v", requests)
		}
	})
}

// FuzzQuantities checks that every accepted quantity is finite, and that no count of a resource is negative.
func FuzzQuantities(f *testing.F) {
	f.Add("1.5Gi")
	f.Add("1e-999999999")
	f.Add("example.com/dongle=4, example.com/fpga=1")
	f.Fuzz(func(t *testing.T, text string) {
		if q, err := podspec.ParseQuantity(text); err == nil && math.IsInf(q.AsApproximateFloat64(), 0) {
			t.Error("the quantity is infinite")
		}
		resources, _ := podspec.ParseResources(text)
		for name, count := range resources {
			if count.Sign() < 0 {
				t.Errorf("%s has the count %s", name, &count)
			}
		}
	})
}

// FuzzJoinToken checks that an accepted token keeps its text.
func FuzzJoinToken(f *testing.F) {
	f.Add("mainstay1.pin.abcdefgh.secret\n")
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := jointoken.Parse(text); err == nil && token.String() != strings.TrimSpace(text) {
			t.Errorf("the token is %q", token)
		}
	})
}
