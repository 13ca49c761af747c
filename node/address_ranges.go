package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/hostnet"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// rangeOverlap says how the cluster's address ranges overlap the host's networks. It is zero if they do not.
type rangeOverlap struct{ reason, message string }

func (o rangeOverlap) isRefused() bool { return o.reason == hostnet.ReasonRefused }

func (o rangeOverlap) conditions() []corev1.NodeCondition {
	if o.reason == "" {
		return nil
	}
	return []corev1.NodeCondition{{
		Type:    hostnet.OverlapCondition,
		Status:  corev1.ConditionTrue,
		Reason:  o.reason,
		Message: o.message,
	}}
}

// findOverlap compares the ranges with the host. Only a cluster's first node refuses them over a guess, because one
// commit then settles it.
func findOverlap(host hostnet.Host, network runtime.Network, reason string) rangeOverlap {
	ranges := hostnet.Ranges{Pods: network.ClusterCIDR, Services: network.ServiceCIDR}
	advice := "commit unused ranges"
	if free := host.FreeSettings(ranges); len(free) > 0 {
		advice = "commit `" + strings.Join(free, "` and `") + "`"
	}
	advice += " under spec in mainstay.yaml"
	isNewCluster := reason == hostnet.ReasonRefused && network.PodCIDR.Addr() == network.ClusterCIDR.Addr()
	if !isNewCluster {
		host = host.WithoutGuesses()
		advice = "change that on the host, or " + advice + " and rebuild the servers with `mainstay reset`"
	}
	overlaps := host.Overlaps(ranges)
	if overlaps == "" {
		return rangeOverlap{}
	}
	return rangeOverlap{reason: reason, message: overlaps + ": " + advice}
}

// checkRanges records whether the ranges overlap the host's networks, and reports whether the node may use them. One
// that has ever done so goes on, so that no upgrade, reboot or new VPN takes its Pods down.
func (a *agent) checkRanges(network runtime.Network) bool {
	if a.cfg.ScanHost == nil {
		return true
	}
	host, err := a.cfg.ScanHost()
	if err != nil {
		a.cfg.Log.Warn("cannot compare the cluster's address ranges with all of the host's networks", "err", err)
	}
	reason := hostnet.ReasonRefused
	if wakeup.IsClosed(a.rangesAccepted) {
		reason = hostnet.ReasonApplied
	}
	overlap := findOverlap(host, network, reason)
	a.mu.Lock()
	defer a.mu.Unlock()
	if overlap != a.state.Overlap {
		a.state.Overlap = overlap
		a.requestNodeStatusSync()
		if overlap.reason != "" {
			a.cfg.Log.Error("address ranges overlap the host's networks", "reason", reason, "err", overlap.message)
		}
	}
	return !overlap.isRefused()
}

// acceptRangesOf accepts the ranges if Pods already have addresses, as when the data directory was lost.
func (a *agent) acceptRangesOf(pods []runtime.Pod) {
	if a.cfg.ScanHost == nil || slices.ContainsFunc(pods, func(p runtime.Pod) bool { return !p.Pod.Spec.HostNetwork }) {
		a.acceptRanges()
	}
}

// runRouting follows the cluster's network once the node has accepted its ranges.
func (a *agent) runRouting(ctx context.Context) error {
	select {
	case <-a.rangesAccepted:
		return a.deps.routes.Run(ctx)
	case <-ctx.Done():
		return nil
	}
}

// ForgetRanges makes the next agent with this Config.DataDir check the cluster's ranges before it uses them.
func ForgetRanges(dataDir string) error {
	err := os.Remove(filepath.Join(dataDir, networkFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
