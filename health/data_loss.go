package health

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
)

// ReasonDataLost means that a claim has older or empty data, and that no commit has asked for that or accepted it.
const ReasonDataLost = "DataLost"

// dataOf returns the subject for the writes that a claim has lost. The claim's other problems do not hide it.
func dataOf(claim Ref) Ref {
	claim.Part = "data of claim " + claim.Namespace + "/" + claim.Name
	return claim
}

// judgeDataLoss reports the losses of a claim, newest first (P13).
func judgeDataLoss(in *inputs, subject Ref, claim *corev1.PersistentVolumeClaim) verdict {
	volume := volumes.BoundVolume(in.view, claim)
	if volume == nil {
		return verdict{}
	}
	losses := volumes.DataLosses(volume)
	if len(losses) == 0 {
		return verdict{}
	}
	key := state.KeyOf(claim)
	v := verdict{Check: Check{State: Degraded, Reason: ReasonDataLost, Advisory: true}}
	v.Since = losses[len(losses)-1].Until
	for _, loss := range slices.Backward(losses) {
		step := Step{Ref: subject, Text: display.OneLine(wording.Name(claim).String() + " " + describeLoss(&loss))}
		if loss.Cause != object.LossUnmounted { // that loss goes on, so accepting it is not the next step
			step.Command = commitCommand(in.view, "Accept the loss", trailer.AcceptDataLoss, key.String())
		}
		v.Steps = append(v.Steps, step)
		if step, ok := lostWrites(in, key, volume, &loss); ok {
			v.Steps = append(v.Steps, step)
		}
	}
	return v
}

func describeLoss(loss *object.DataLoss) string {
	span := "before " + loss.Until.UTC().Format(time.RFC3339)
	if !loss.From.IsZero() {
		span = "from " + loss.From.UTC().Format(time.RFC3339) + " to " + loss.Until.UTC().Format(time.RFC3339)
	}
	switch loss.Cause {
	case object.LossRestored:
		if loss.RolledForward {
			return describeLostTransactions(loss, span)
		}
		return fmt.Sprintf("went back to backup %s, and has lost the writes after it, %s", loss.Backup, span)
	case object.LossUnknown:
		return "may have lost writes: the record of its losses is unreadable"
	case object.LossUnmounted:
		return fmt.Sprintf("was unmounted from %s at %s, because a new image had no VOLUME there; "+
			"what that image writes there is lost with its container", loss.Path, loss.Until.UTC().Format(time.RFC3339))
	case object.LossEmpty:
		return "started empty, and has lost any writes " + span
	}
	return "lacks any writes that went to another volume " + span
}

// describeLostTransactions does not claim that the writes ended with the node: it may only have been cut off.
func describeLostTransactions(loss *object.DataLoss, span string) string {
	const otherFiles = ". Any files outside the database are as in backup "
	text := "was restored from its backups, and has lost the transactions " + span
	if loss.From.IsZero() || !loss.Unreachable.After(loss.From) {
		return text + otherFiles + loss.Backup
	}
	const format = "was restored from its backups, and has lost the transactions after %s. " +
		"Its node was found unreachable %s later, at %s"
	return fmt.Sprintf(format, loss.From.UTC().Format(time.RFC3339),
		duration.HumanDuration(loss.Unreachable.Sub(loss.From)), loss.Unreachable.UTC().Format(time.RFC3339)) +
		otherFiles + loss.Backup
}

// lostWrites says where the writes of a loss may still be, and how to get them back.
func lostWrites(in *inputs, claim state.Key, volume *corev1.PersistentVolume, loss *object.DataLoss) (Step, bool) {
	undo := func(source string) string {
		line := trailerLine(in.view, trailer.RestoreVolume, claim.String()+"@"+source)
		return fmt.Sprintf(": to switch to it, commit the line %q", line)
	}
	step := Step{Ref: Ref{Kind: "PersistentVolume", Name: loss.Volume}}
	other := volumes.VolumeWithLostWrites(in.view, volume, loss)
	switch {
	case other != nil:
		step.Name = other.Name
		step.Text = fmt.Sprintf("volume %s on node %s may still have them", other.Name, provision.VolumeNode(other))
		in.watch(Ref{Kind: kindNode, Name: provision.VolumeNode(other)})
		if !volumes.IsReachable(in.view, other) {
			step.Text += ", if it returns"
		} else {
			step.Text += undo(other.Name)
		}
	case loss.Cause == object.LossUnmounted:
		step.Name = volume.Name
		step.Text = fmt.Sprintf("the earlier files are still on the volume, and an image with that VOLUME gets them: "+
			"once the path is on a volume again, or if it needs none, commit the line %q",
			trailerLine(in.view, trailer.AcceptDataLoss, claim.String()))
	case loss.Cause == object.LossLaterBackup:
		step.Ref = Ref{Kind: kindBackup, Namespace: claim.Namespace, Name: claim.Name}
		step.Text = "backup " + loss.Backup + " is of that volume" + undo(loss.Backup)
	case loss.Volume != "":
		step.Text = fmt.Sprintf("volume %s on node %s may still have them, if it returns", loss.Volume, loss.Node)
	}
	step.Text = display.OneLine(step.Text)
	return step, step.Text != ""
}
