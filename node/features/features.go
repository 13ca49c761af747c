// Package features is the one place that lists the features of an agent. Nothing registers itself, and the core imports
// none of them. Start at Config.List.
package features

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/claims"
	"github.com/mainstay-cluster/mainstay/node/compose"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/images"
	"github.com/mainstay-cluster/mainstay/node/jobresults"
	"github.com/mainstay-cluster/mainstay/node/listeners"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/logs"
	"github.com/mainstay-cluster/mainstay/node/meter"
	"github.com/mainstay-cluster/mainstay/node/ports"
	"github.com/mainstay-cluster/mainstay/node/pressure"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/session"
	"github.com/mainstay-cluster/mainstay/node/successors"
	"github.com/mainstay-cluster/mainstay/node/volumetask"
	"github.com/mainstay-cluster/mainstay/node/wal"
	"github.com/mainstay-cluster/mainstay/node/writes"
)

// Config is what the features need. Only Runtime is required. The caller serves the handlers in it.
type Config struct {
	Runtime     runtime.Engine
	Sessions    *session.Manager    // if nil, exec, attach and port-forward are unavailable
	Tasks       *volumetask.Runner  // if nil, the node gets no VolumeTasks
	WAL         *wal.Config         // if nil, no WAL is copied
	Builds      *build.Runner       // if nil, the node gets no built images
	DeletedLogs *logarchive.Archive // if nil, no logs are kept
	// CertificateExpires is nil if the node's certificate renews itself.
	CertificateExpires func() time.Time
	// Eviction says when Pods are evicted and the disk is cleaned. The zero value disables both.
	Eviction eviction.Settings
	Host
}

// Host has what features ask of a real host. Each field may be nil.
type Host struct {
	PortUsers         ports.Users
	ComposeContainers compose.ForeignContainers
	Traffic           meter.Traffic
	Encryption        Encryption
	// Networks returns the local networks in which this host can announce addresses of LoadBalancers.
	Networks func() []string
	// PublicPrefixes returns the values for traffic.NodePublicPrefix.
	PublicPrefixes func() []string
	// Responses receives what the node has seen of the HTTP responses of new Pods.
	Responses <-chan responses.Report
}

// List returns the features of a node, in the order in which their hooks are called.
func (c Config) List(node *hook.Node) []hook.Feature {
	if c.Sessions == nil {
		c.Sessions = session.New(c.Runtime, "", node.Log)
	}
	imageManager := images.New(node, c.Runtime, c.Builds, c.Eviction)
	volumes := claims.New(node, c.Runtime)
	shortages := pressure.New(node, c.Runtime, c.Eviction, pressure.Reclaim{
		Builds:       c.Builds,
		DeletedLogs:  c.DeletedLogs,
		RemoveImages: imageManager.RemoveUnused,
	})
	deletedLogs := logs.Keeper{
		Node:            node,
		Runtime:         c.Runtime,
		Archive:         c.DeletedLogs,
		HasDiskPressure: shortages.HasDiskPressure,
	}
	var all []hook.Feature
	if c.Builds != nil {
		all = append(all, c.Builds.Feature(node))
	}
	if c.Tasks != nil { // before the volumes, so that a cancelled task cannot publish one after it has been erased
		all = append(all, c.Tasks.Feature(node, volumes.Report))
	}
	if c.WAL != nil {
		all = append(all, c.WAL.Feature())
	}
	all = append(all,
		c.Sessions.Feature(node),
		listeners.Feature(c.Runtime),
		writes.Feature(c.Runtime),
		imageManager.Feature(),
		successors.Feature(node, c.Runtime),
		successors.Handover(node),
		shortages.Feature(),
		deletedLogs.Feature(),
		jobresults.Feature(node, c.Runtime),
		volumes.Feature(),
		meter.Feature(node, c.Runtime, c.Traffic),
		ports.Feature(node, c.PortUsers),
		reportCertificate(c.CertificateExpires),
	)
	return slices.Concat(all, compose.Features(node, c.Runtime, c.ComposeContainers), c.networkReports(node))
}
