package health

import (
	"fmt"

	"github.com/mainstay-cluster/mainstay/cluster/records"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	partRecords            = "records"
	reasonUnreadableRecord = "UnreadableRecord"
)

// recordsOf returns the subject for what Mainstay has recorded on an object.
func recordsOf(kind string, obj object.Object) Ref {
	return Ref{Kind: kind, Namespace: obj.GetNamespace(), Name: obj.GetName(), Part: partRecords}
}

// addUnreadable adds all objects that have an unreadable record.
func (s *changeSet) addUnreadable() {
	for name := range records.All {
		if !state.HasKind(s.view, kindsByName[name]) {
			continue
		}
		for obj := range state.ListKind(s.view, kindsByName[name], "") {
			if len(records.Unreadable(name, obj)) > 0 {
				s.subjects[recordsOf(name, obj)] = true
			}
		}
	}
}

// judgeRecords reports the first unreadable record of an object. It omits the record's text, which may be secret.
func judgeRecords(in *inputs, subject Ref) verdict {
	obj := objectOf(in.view, subject)
	unreadable := records.Unreadable(subject.Kind, obj)
	if len(unreadable) == 0 {
		return verdict{}
	}
	if rev, ok := obj.(*object.Revision); ok {
		in.watch(Ref{Kind: kindCluster, Part: partRecords})
		isActive := rev.Name == tables.ActiveRevision(in.view, rev.Spec.Submodule).Name
		if !isActive && rev.Name != tables.LastGoodRevision(in.view) {
			return verdict{}
		}
	}
	const format = "the %s of %s is unreadable, so Mainstay lacks what it has recorded there: please report this"
	text := fmt.Sprintf(format, unreadable[0], RefOf(obj))
	return newAdvisory(subject, reasonUnreadableRecord, text, objectCommand("get", RefOf(obj))+" -o yaml")
}
