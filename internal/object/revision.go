package object

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// The phases of a Revision. A new commit is Rejected, Held or Active. An Active revision later becomes Converged,
// Failed or Superseded. A Converged one can still fail while it is observed.
const (
	RevisionRejected   = "Rejected"
	RevisionHeld       = "Held" // it could be an accident, and is not confirmed; since format level 3
	RevisionActive     = "Active"
	RevisionConverged  = "Converged"
	RevisionFailed     = "Failed"
	RevisionSuperseded = "Superseded"
)

// Revision is a Git commit as the cluster knows it. It is cluster-scoped and named by the abbreviated commit.
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type Revision struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   RevisionSpec   `json:"spec"`
	Status RevisionStatus `json:"status,omitempty"`
}

// RevisionSpec is what Git says about the commit. It never changes, except for Sequence when a commit becomes the head
// or becomes active again, and Signer when the trusted keys change.
type RevisionSpec struct {
	Commit     string      `json:"commit"` // full hash
	Author     string      `json:"author"` // name <email>
	Subject    string      `json:"subject"`
	CommitTime metav1.Time `json:"commitTime"`
	Branch     string      `json:"branch"`
	Sequence   int64       `json:"sequence"`            // the order in which the cluster saw the commits, from 1
	MayDelete  int32       `json:"mayDelete,omitempty"` // how many deletions the commit message allows
	// Tree is the hash of the commit's files, by which a revert is recognized. It needs SafeguardsLevel.
	Tree string `json:"tree,omitempty"`
	// Signer is set if the servers verified the commit with --signers. It needs SecretsLevel.
	Signer *Signer `json:"signer,omitempty"`
	// Inputs are the remote inputs of a commit that was activated. They need RemoteLevel.
	Inputs []RemoteInput `json:"inputs,omitempty"`

	// The remaining fields need FollowLevel.

	// Submodule is the followed submodule that Commit belongs to, or "" for the cluster's repository.
	Submodule string `json:"submodule,omitempty"`
	// Base is set with Submodule. Read it with BaseCommit.
	Base string `json:"base,omitempty"`
	// Pins has the commits of all followed submodules, if the revision was activated.
	Pins []Pin `json:"pins,omitempty"`
}

// Signer is the owner of the trusted key that signed a commit.
type Signer struct {
	Name string `json:"name"` // the principals of an SSH key, or the user ID of an OpenPGP key
	Key  string `json:"key"`  // the key's fingerprint
	// Merge means that the commit is a merge without a trusted signature of its own. Name and Key are those of the
	// merged branch.
	Merge bool `json:"merge,omitempty"`
}

// RevisionStatus reports the progress of the commit's rollout.
type RevisionStatus struct {
	Phase         string       `json:"phase,omitempty"`
	Message       string       `json:"message,omitempty"` // what is pending, has failed, or is still down
	FetchedAt     *metav1.Time `json:"fetchedAt,omitempty"`
	ActivatedAt   *metav1.Time `json:"activatedAt,omitempty"`
	EndedAt       *metav1.Time `json:"endedAt,omitempty"` // when it entered any phase other than Active
	Created       int32        `json:"created"`           // for a Held commit, the counts say what it would do
	Changed       int32        `json:"changed"`
	Deleted       int32        `json:"deleted"`
	Untouched     int32        `json:"untouched"`
	Problems      []Problem    `json:"problems,omitempty"` // at most 50 problems; see ProblemsTotal
	ProblemsTotal int32        `json:"problemsTotal,omitempty"`
	Confirm       string       `json:"confirm,omitempty"` // the commit message line that confirms a Held commit

	// Fallback is the revision to roll back to if this one fails, or "" if none is known to work. After a rollback, the
	// restored revision is its own fallback, because no better one is known.
	Fallback string `json:"fallback,omitempty"`
	// RolledBack means that the revision has failed, and the cluster has rolled back to Fallback. The failed revision
	// is never retried.
	RolledBack bool `json:"takenBack,omitempty"`
	// ContainerFailed means that a container's log may explain why the revision has failed. It needs HealthLevel.
	ContainerFailed bool `json:"containerFailed,omitempty"`

	// The remaining fields need SafeguardsLevel.

	// ObservedUntil is set while a Converged revision can still fail.
	ObservedUntil *metav1.Time `json:"observedUntil,omitempty"`
	// Untried lists the changes of this and earlier commits that no container has started with.
	Untried []UntriedConfig `json:"untried,omitempty"`
	// Images are the images that the affected workloads run, as far as their digests are known.
	Images []RevisionImage `json:"images,omitempty"`
	// Withheld says why a Failed revision is not rolled back, in spite of rollbackOnFailure. It names no object.
	Withheld string `json:"withheld,omitempty"`
	// Writers are the Pods of this revision that may have written to lasting data. They stay listed when they are gone.
	Writers []RevisionPod `json:"writers,omitempty"`
	// Parts repeats the counts in the terms of Compose. It is empty if no Compose project is declared.
	Parts []PartCount `json:"parts,omitempty"`

	// Restores are those of the commit message that have completed. They need RestoresLevel.
	Restores []CompletedRestore `json:"restores,omitempty"`
	// MissedBackups name the volumes that it may have changed without a backup. They need ProtectionLevel.
	MissedBackups []MissedBackup `json:"missedBackups,omitempty"`
	// Rollback is set if the cluster follows submodules, or did so before this revision. It needs OwnVerdictsLevel.
	Rollback *RollbackEffects `json:"rollback,omitempty"`
	// FailingPod is the Pod whose responses have failed the revision. Its own status does not show that. It needs
	// FailingPodLevel.
	FailingPod types.UID `json:"failingPod,omitempty"`
}

// FailingPodLevel added RevisionStatus.FailingPod.
const FailingPodLevel = 10

// OwnVerdictsLevel added the record by which each repository is rolled back without the others.
const OwnVerdictsLevel = 10

// RollbackEffects says what the rollback of a revision does to followed projects.
type RollbackEffects struct {
	// Pins are the commits to which the projects in the revision's Scope return. A project without one is removed.
	Pins []Pin `json:"pins,omitempty"`
	// Undoes names a revision of the cluster's repository whose changes to this revision's project are undone too.
	Undoes string `json:"undoes,omitempty"`
	// Spares lists the projects that the revision has changed while their own commits were rolling out.
	Spares []string `json:"spares,omitempty"`
}

// RestoresLevel is the minimum storage format level at which a Revision records its restores.
const RestoresLevel = 9

// CompletedRestore says which data a commit has given to a volume.
type CompletedRestore struct {
	Volume string `json:"volume"` // as commit messages name it
	// Backup and BackupTime are empty if the volume has got back the data that an earlier restore had replaced.
	Backup     string       `json:"backup,omitempty"`
	BackupTime string       `json:"backupTime,omitempty"` // RFC 3339
	WALUntil   *metav1.Time `json:"walUntil,omitempty"`   // as in BackupSnapshot
	Undo       string       `json:"undo,omitempty"`       // the trailer that brings back the replaced data

	// The remaining fields need ProtectionLevel.

	// MissedTime is the time that the commit has asked for, if the WAL of the database did not reach it.
	MissedTime *metav1.Time `json:"missedTime,omitempty"`
	// OtherVolume may have been the claim's volume at the requested time, although the backup is not of its data.
	OtherVolume string `json:"otherVolume,omitempty"`
	// NewerOneOffs run again after the restore, although they may be newer than its data.
	NewerOneOffs []OneOffService `json:"newerOneOffs,omitempty"`
}

// PartCount counts what a commit does to one kind of part of Compose projects, or to the objects outside of them.
type PartCount struct {
	Kind      string `json:"kind"` // such as service or volume, or else object
	Created   int32  `json:"created,omitempty"`
	Changed   int32  `json:"changed,omitempty"`
	Deleted   int32  `json:"deleted,omitempty"`
	Untouched int32  `json:"untouched,omitempty"` // only for services and objects
}

// RevisionPod is one Pod of a workload.
type RevisionPod struct {
	Workload Subject   `json:"workload"`
	UID      types.UID `json:"uid"`
}

// UntriedConfig is a ConfigMap or Secret that has changed since the containers of a workload started. If Config is the
// workload itself, its template has changed, and it has kept all its Pods.
type UntriedConfig struct {
	Workload Subject     `json:"workload"`
	Config   Subject     `json:"config"`
	Line     string      `json:"line,omitempty"` // the change, as path:line
	Revision string      `json:"revision"`       // the one that made the change
	Since    metav1.Time `json:"since"`
}

// IsTemplate reports whether the workload's own template has changed.
func (u UntriedConfig) IsTemplate() bool { return u.Config == u.Workload }

// Reaches reports whether the containers of one of the workload's Pods get the change when they next start.
func (u UntriedConfig) Reaches(pod metav1.Object) bool {
	return !u.IsTemplate() || pod.GetCreationTimestamp().After(u.Since.Time)
}

// TemplateNote says that no Pod runs a changed template, and what to do about that.
func (u UntriedConfig) TemplateNote() string {
	w, remedy := u.Workload, "change spec.updateStrategy to replace them"
	switch w.Kind {
	case "Deployment":
		remedy = "remove spec.paused to replace them"
	case "ReplicaSet", "ReplicationController":
		const format = "`mainstay restart %s/%s -n %s` replaces them"
		remedy = fmt.Sprintf(format, strings.ToLower(w.Kind), w.Name, w.Namespace)
	}
	return fmt.Sprintf("%s %s keeps its Pods, so none runs its changed template: %s", w.Kind, w.Name, remedy)
}

// RevisionImage is the image of one container of a workload.
type RevisionImage struct {
	Workload  Subject `json:"workload"`
	Container string  `json:"container"`
	Digest    string  `json:"digest"`
}

// IsObserved reports whether the revision has converged, and can still fail.
func (r *Revision) IsObserved() bool {
	return r.Status.Phase == RevisionConverged && r.Status.ObservedUntil != nil
}

// RepeatsFailure reports whether the commit was never activated, because it has changes that were rolled back before.
func (r *Revision) RepeatsFailure() bool { return r.Status.RolledBack && r.Status.ActivatedAt == nil }

// IsRestored reports whether a rollback has activated the revision again.
func (r *Revision) IsRestored() bool { return r.Name != "" && r.Status.Fallback == r.Name }

// CanRollBack reports whether the cluster would roll back if this revision failed. r must be an active revision.
func (r *Revision) CanRollBack() bool {
	return r.Status.Phase != RevisionConverged && r.Status.Fallback != "" && r.Status.Fallback != r.Name
}

// RevertCommand returns the command that stages what a rollback would deploy. Unlike git revert, it works for any
// range of commits, also with merges and empty ones.
func (r *Revision) RevertCommand() string {
	if len(r.Spec.Pins) > 0 { // the name of the fallback may not be a commit of this repository
		return "mainstay revert"
	}
	return "mainstay revert --to " + r.Status.Fallback
}

// IsRejectedOrHeld reports whether the commit changed nothing: it was Rejected or Held.
func (r *Revision) IsRejectedOrHeld() bool {
	return r.Status.Phase == RevisionRejected || r.Status.Phase == RevisionHeld
}
