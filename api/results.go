package api

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// recordsFor returns how the node's copies of JobResults have to change, or nil if they are up to date. have is nil
// for an older agent, which keeps none.
func recordsFor(r state.Reader, node string, have *link.RecordsKept) *link.RecordChanges {
	if have == nil {
		return nil
	}
	surplus := make(map[types.UID]bool, len(have.UIDs))
	for _, uid := range have.UIDs {
		surplus[uid] = true
	}
	changes := &link.RecordChanges{Keep: map[types.UID]string{}}
	for result := range state.ListBy(r, tables.ResultsByNode, node) {
		if !surplus[result.UID] {
			changes.Keep[result.UID] = encodeResult(result)
		}
		delete(surplus, result.UID)
	}
	changes.Drop = slices.Sorted(maps.Keys(surplus))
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

// keepersOf returns the nodes that keep a copy of a result before a change and after it.
func keepersOf(c state.Change[*object.JobResult]) (nodes []string) {
	for _, result := range []*object.JobResult{c.Old, c.New} {
		if result != nil {
			nodes = append(nodes, result.Spec.Nodes...)
		}
	}
	return nodes
}

// adoptResults stores the JobResults that an unknown node reports, under the same conditions as adopt stores its Pods.
func adoptResults(tx *state.Txn, cluster *object.Cluster, req link.Registration) {
	established := cluster.Status.Revision != "" && time.Since(cluster.CreationTimestamp.Time) > rebuildTime
	if established || tables.Level(tx) < object.KindFor[*object.JobResult]().Since {
		return
	}
	for _, uid := range slices.Sorted(maps.Keys(req.Records)) {
		result, ok := decodeResult(req.Records[uid])
		if !ok {
			continue
		}
		switch known, ok := state.Get[*object.JobResult](tx, state.KeyOf(result)); {
		case !ok:
			result.UID, result.Spec.Nodes = uid, []string{req.Node.Name}
			tx.Create(result)
		case known.UID == uid && !slices.Contains(known.Spec.Nodes, req.Node.Name):
			known = known.DeepCopy()
			known.Spec.Nodes = append(known.Spec.Nodes, req.Node.Name)
			tx.Update(known)
		}
	}
}

// decodeResult is the reverse of encodeResult. ok is false unless the text describes a Job that has ended.
func decodeResult(text string) (result *object.JobResult, ok bool) {
	result = &object.JobResult{}
	if json.Unmarshal([]byte(text), result) != nil {
		return nil, false
	}
	name := object.JobResultName(result.Spec.Job, result.Spec.Run)
	result.ObjectMeta = metav1.ObjectMeta{Namespace: result.Namespace, Name: name}
	job := &batchv1.Job{Status: result.Spec.JobStatus}
	ended := object.JobFinished(job) || object.JobCondition(job, batchv1.JobFailureTarget) != nil
	named := len(validation.IsDNS1123Label(result.Namespace))+len(validation.IsDNS1123Subdomain(name)) == 0
	return result, ended && named
}
