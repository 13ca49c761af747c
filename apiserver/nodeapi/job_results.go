package nodeapi

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// jobResultChanges returns the JobResults and pins that a node must store or delete, or nil if its copies are up to
// date. stored is nil if the agent is too old to store them.
func jobResultChanges(r state.Reader, node string, stored *nodeproto.StoredRecords) *nodeproto.RecordChanges {
	if stored == nil {
		return nil
	}
	onNode := sets.New(stored.UIDs...)
	changes := &nodeproto.RecordChanges{Keep: map[types.UID]string{}}
	for result := range state.ListBy(r, tables.ResultsByNode, node) {
		if !onNode.Has(result.UID) {
			changes.Keep[result.UID] = encodeResult(result)
		}
		delete(onNode, result.UID)
	}
	if pins, ok := remotePins(r); ok {
		uid := types.UID(pins.Spec.Record)
		if !onNode.Has(uid) {
			changes.Keep[uid] = encodePins(pins.Spec)
		}
		delete(onNode, uid)
	}
	changes.Drop = slices.Sorted(maps.Keys(onNode))
	if len(changes.Keep)+len(changes.Drop) == 0 {
		return nil
	}
	return changes
}

func encodeResult(result *object.JobResult) string {
	copied := object.JobResult{Spec: result.Spec}
	copied.Namespace, copied.Spec.Nodes = result.Namespace, nil
	text, err := json.Marshal(copied)
	if err != nil {
		panic(err) // impossible: the store has encoded it before
	}
	return string(text)
}

// nodesStoringResult returns the nodes that hold a copy of a JobResult, either before or after a change.
func nodesStoringResult(c state.Change[*object.JobResult]) (nodes []string) {
	for _, result := range versionsOf(c) {
		nodes = append(nodes, result.Spec.Nodes...)
	}
	return nodes
}

// adoptResults stores the JobResults that an unknown node reports, but only while the cluster may be rebuilding. See
// adoptPods.
func adoptResults(tx *state.Txn, cluster *object.Cluster, req nodeproto.Registration) {
	isEstablished := cluster.Status.Revision != "" && time.Since(cluster.CreationTimestamp.Time) > rebuildWindow
	if isEstablished || tables.Level(tx) < object.KindFor[*object.JobResult]().Since {
		return
	}
	for _, uid := range slices.Sorted(maps.Keys(req.Records)) {
		result, ok := decodeResult(req.Records[uid])
		if !ok {
			continue
		}
		switch existing, ok := state.Get[*object.JobResult](tx, state.KeyOf(result)); {
		case !ok:
			result.UID, result.Spec.Nodes = uid, []string{req.Node.Name}
			tx.Create(result)
		case existing.UID == uid && !slices.Contains(existing.Spec.Nodes, req.Node.Name):
			existing = existing.DeepCopy()
			existing.Spec.Nodes = append(existing.Spec.Nodes, req.Node.Name)
			tx.Update(existing)
		}
	}
}

// decodeResult is the reverse of encodeResult. ok is false unless the text describes a Job that has finished.
func decodeResult(text string) (result *object.JobResult, ok bool) {
	result = &object.JobResult{}
	if json.Unmarshal([]byte(text), result) != nil {
		return nil, false
	}
	name := object.JobResultName(result.Spec.Job, result.Spec.Run)
	result.ObjectMeta = metav1.ObjectMeta{Namespace: result.Namespace, Name: name}
	job := &batchv1.Job{Status: result.Spec.JobStatus}
	finished := object.JobFinished(job) || object.JobCondition(job, batchv1.JobFailureTarget) != nil
	validName := len(validation.IsDNS1123Label(result.Namespace))+len(validation.IsDNS1123Subdomain(name)) == 0
	return result, finished && validName
}
