// Package records lists every record that objects carry in an annotation or in the message of a condition, and finds
// those that are unreadable. A storage format level fixes their formats. Start at All.
package records

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/cluster/releases"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/dockerjoin"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/internal/object/jobbackoff"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
	"github.com/mainstay-cluster/mainstay/internal/object/release"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// All has the records of each kind. It must not be changed. A new fact of one of Mainstay's own kinds is a field.
var All = map[string][]record.Record{
	"Revision": {
		object.BaselineRecord, object.DeletionsRecord, object.NotesRecord, object.NotificationsRecord,
		object.ViolationsRecord, trailer.ConfirmationsRecord, upgrade.CheckedRecord, upgrade.DeferralsRecord,
	},
	"Source":    {object.EncryptedRecord, object.OrderRecord, object.ProtectionRecord, object.TemplatesRecord},
	"Inventory": {release.EventsRecord, releases.StatusRecord},

	"Node": {
		object.ExpectedPodsRecord, tables.PoolSettingsRecord, volumes.BindingsRecord, encryption.Record,
		hostport.ListeningRecord, hostport.UnservedRecord, object.FailedPullsRecord, traffic.PortsInUseRecord,
		responses.Record,
	},
	"Pod": {
		admission.AdditionsRecord, admission.SizeRecord, object.EncryptedRecord, podspec.NewImagesRecord,
		listening.Record, podspec.ExposedPortRecord, object.PinnedDigestsRecord, object.PulledDigestsRecord,
		dockeropts.ContainerNamesRecord, dockeropts.VolumePathsRecord, dockerjoin.Record,
	},
	"ConfigMap": {dockeropts.FilesRecord, object.EncryptedRecord},
	"CronJob":   {cronspec.RunsRecord},
	"DaemonSet": {object.DaemonSetRevisionRecord},
	"Job":       {jobbackoff.Record, cronspec.FailedPodRecord},
	"Namespace": {dockeropts.DockerVolumesRecord, dockeropts.ExternalNetworksRecord},
	"Secret":    {dockeropts.FilesRecord, object.EncryptedRecord},
	"Service":   {traffic.BalancerRecord},

	"PersistentVolume": {
		dockeropts.TakeoverRecord, lineage.LossesRecord, release.PasswordsRecord, dockeropts.ImagePathsRecord,
	},
	"PersistentVolumeClaim": {dockeropts.ImagePathsRecord},
}

// Unreadable returns the records of an object that cannot be decoded.
func Unreadable(kind string, obj object.Object) (unreadable []record.Record) {
	for _, r := range All[kind] {
		if r.Check(textOf(r, obj)) != nil {
			unreadable = append(unreadable, r)
		}
	}
	return unreadable
}

// Differ reports whether a change of an object affects one of its records. Either version may be nil.
func Differ(kind string, before, after object.Object) bool {
	return slices.ContainsFunc(All[kind], func(r record.Record) bool { return textOf(r, before) != textOf(r, after) })
}

func textOf(r record.Record, obj object.Object) string {
	name, inCondition := r.Place()
	if obj == nil {
		return ""
	}
	if !inCondition {
		return obj.GetAnnotations()[name]
	}
	switch o := obj.(type) {
	case *corev1.Node:
		return object.NodeCondition(o, corev1.NodeConditionType(name)).Message
	case *corev1.Pod:
		return podstatus.PodCondition(o, corev1.PodConditionType(name)).Message
	case *appsv1.DaemonSet:
		return object.DaemonSetCondition(o, appsv1.DaemonSetConditionType(name)).Message
	}
	return ""
}
