package leader

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/alerts"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestForgeWorkIsPromisedOnlyWhereTheTokenGoes(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
	cluster.Spec.PullRequests = []string{"refs/pull/*/head"}
	cluster.Status.Revision, cluster.Status.Repo = "first", "https://github.com/team/cluster"
	cluster.Status.Level = object.Level
	cluster.Status.Followed = []object.FollowedStatus{
		{Name: "blog", Repo: "https://github.com/team/blog"},
		{Name: "wiki", Repo: "https://git.example.com/others/wiki"},
	}
	store := statetest.New(t, cluster)
	for _, token := range []string{"", "token"} {
		r := &Runner{Peers: &peers.Peers{Store: store}, Forge: &forge.Access{TokenFile: token}}
		r.Alerts = &alerts.Service{}
		promised := r.PromisedWork(store.View())
		for _, submodule := range cluster.Status.Submodules() {
			usesForge := token != "" && submodule != "wiki"
			for work, want := range map[health.Work]bool{
				health.PollingRepository(submodule, gitsync.DefaultPoll):   true,
				health.PollingPullRequests(submodule, gitsync.DefaultPoll): usesForge,
				notify.CommitStatuses(nil).Work(submodule):                 usesForge,
			} {
				if got := slices.Contains(promised, work); got != want {
					t.Errorf("token %q: %v is promised: %t, want %t", token, work, got, want)
				}
			}
		}
	}
}
