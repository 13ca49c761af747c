package leader

import (
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/server/usagecheck"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// PromisedWork returns the recurring work that the flags and the store ask of the leader, whether its loops run or
// not. A new or rebuilt cluster promises none: it may wait for nodes without limit, and is not Healthy meanwhile.
func (r *Runner) PromisedWork(view state.Reader) []health.Work {
	cluster := tables.Cluster(view)
	if cluster == nil || cluster.Status.Revision == "" || isBootstrapping(cluster) {
		return nil
	}
	var all []health.Work
	for _, submodule := range cluster.Status.Submodules() {
		all = append(all, health.PollingRepository(submodule, r.Git.PollInterval()))
		for _, hook := range r.Webhooks {
			all = append(all, hook.Listener().Work(submodule))
		}
		if r.usesForge(submodule) {
			all = append(all, notify.CommitStatuses(r.OpenForge).Work(submodule))
			all = append(all, review.PromisedWork(view, submodule, r.Git.PollInterval())...)
		}
	}
	all = append(all, r.Previews.PromisedWork(view)...)
	all = append(all, r.Alerts.PromisedWork(view)...)
	all = append(all, r.NodePools.PromisedWork(view)...)
	return append(all, usagecheck.PromisedWork(view)...)
}

// usesForge reports whether the token is meant for a repository. A followed one may be on a host that gets no token.
func (r *Runner) usesForge(submodule string) bool {
	if r.Forge.TokenFile == "" {
		return false
	}
	_, err := r.OpenForge(submodule)
	return submodule == "" || err == nil
}
