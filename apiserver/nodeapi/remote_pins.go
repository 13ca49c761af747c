package nodeapi

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// pinsRecord is a node's copy of the RemotePins. Every node has one, because a rebuilt cluster reads its repository as
// soon as the first node has joined.
type pinsRecord struct {
	Pins *object.RemotePinsSpec `json:"pins"`
}

func remotePins(r state.Reader) (*object.RemotePins, bool) {
	return state.Get[*object.RemotePins](r, state.Key{Name: object.RemotePinsName})
}

// encodePins omits addresses and the names of Secrets, which nodes need not know.
func encodePins(spec object.RemotePinsSpec) string {
	inputs := make([]object.RemoteInput, len(spec.Inputs))
	for i, in := range spec.Inputs {
		inputs[i] = versionOf(in)
	}
	spec.Inputs = inputs
	text, err := json.Marshal(pinsRecord{&spec})
	if err != nil {
		panic(err) // impossible: the store has encoded it before
	}
	return string(text)
}

func versionOf(in object.RemoteInput) object.RemoteInput {
	return object.RemoteInput{Key: in.Key, Resolved: in.Resolved, Source: in.Source, Digest: in.Digest}
}

// wakeAllForPins wakes the polls of all nodes.
func (h *Handler) wakeAllForPins(state.Change[*object.RemotePins]) []string {
	h.polls.wakeAll()
	return nil
}

// adoptPins stores the newest pins that nodes report before the first commit is active.
func adoptPins(tx *state.Txn, cluster *object.Cluster, req nodeproto.Registration) {
	if cluster.Status.Revision != "" || tables.Level(tx) < object.RemoteLevel {
		return
	}
	for uid, text := range req.Records {
		var record pinsRecord
		if json.Unmarshal([]byte(text), &record) != nil || record.Pins == nil || types.UID(record.Pins.Record) != uid {
			continue
		}
		for i, in := range record.Pins.Inputs {
			record.Pins.Inputs[i] = versionOf(in)
		}
		pins := &object.RemotePins{Spec: *record.Pins}
		pins.Name = object.RemotePinsName
		if old, ok := remotePins(tx); !ok {
			tx.Create(pins)
		} else if old.Spec.ChangedAt.Before(&pins.Spec.ChangedAt) {
			pins.ObjectMeta = *old.ObjectMeta.DeepCopy()
			tx.Update(pins)
		}
	}
}
