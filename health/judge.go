package health

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxDetailLength limits how many characters of another component's message a Step quotes.
	maxDetailLength = 300
	// shortCommitLength is the length of an abbreviated commit, as in Git.
	shortCommitLength = 7
)

// verdict is a Check, and when it may change even if no object does. The zero value is Healthy.
type verdict struct {
	Check
	recheckAt      time.Time // zero for never
	freesRoom      bool      // a Pod of the subject is terminating
	plannedStopEnd time.Time // see judge.plannedStopEnd
}

// judge holds the inputs of one check. Its methods are pure functions of these inputs.
type judge struct {
	view state.Reader
	now  time.Time
	// past is what earlier checks of the same subject found.
	past history
	// checks holds the results for other subjects. Read it with checkOf.
	checks map[Ref]*Check
	// routes holds the host names of Ingresses and routes.
	routes map[Ref]*route
	// templates indexes the workloads of each namespace that a check has needed so far.
	templates map[string]templateIndex
	// routers holds the result of findRouter, once a check has needed it.
	routers *routers
	// claimsByNode is the index of claimsOn, once a check has needed it.
	claimsByNode map[string][]RecoveryPoint
	// backupFailure holds the result of findCommonFailure, once a check has needed it.
	backupFailure *commonFailure

	// watched lists what else the check has read. The check is repeated when any of it changes.
	watched []Ref
}

// judge checks one subject.
func (j *judge) judge(subject Ref) verdict {
	switch {
	case subject.Part == partCertificate:
		return j.certificate(subject)
	case subject.Host != "":
		return j.host(subject)
	case subject.Kind == kindCluster:
		return j.clusterPart(subject)
	case subject == AllBackups:
		return j.failingBackups()
	case subject.Kind == kindBackup && subject.Part != "":
		return j.backupPart(subject)
	case subject.Kind == kindNode && subject.Part != "":
		return j.restic(subject)
	case subject.Kind == kindClaim && subject == dataOf(subject):
		return j.dataLoss(subject)
	case subject.Kind == kindJob:
		return j.job(subject)
	case subject.Kind == kindUserToken:
		return j.userTokens(subject)
	}
	obj := j.get(subject)
	if obj == nil {
		return verdict{}
	}
	return j.object(obj)
}

func (j *judge) object(obj object.Object) verdict {
	switch o := obj.(type) {
	case *corev1.Pod:
		return j.barePod(o)
	case *batchv1.CronJob:
		return j.cronJob(o)
	case *corev1.Service:
		return j.service(o)
	case *corev1.PersistentVolumeClaim:
		return j.claim(o)
	case *corev1.Node:
		return j.node(o)
	case *object.NodePool:
		return j.nodePool(o)
	case *object.Backup:
		return j.backup(o)
	case *object.VolumeTask:
		return j.volumeTask(o)
	case *object.ExternalSecret:
		return j.externalSecret(o)
	case *object.ManagedCertificate:
		return j.managedCertificate(o)
	case *object.Revision:
		return j.revision(o)
	case *object.JoinToken:
		return j.gitToken(o)
	}
	return j.workload(obj)
}

// get returns the object of a Ref, or nil if it does not exist.
func (j *judge) get(ref Ref) object.Object {
	kind, known := kindsByName[ref.Kind]
	if !known || !state.HasKind(j.view, kind) {
		return nil
	}
	obj, ok := state.GetKind(j.view, kind, state.Key{Namespace: ref.Namespace, Name: ref.Name})
	if !ok {
		return nil
	}
	return obj
}

var kindsByName = func() map[string]object.Kind {
	byName := map[string]object.Kind{}
	for _, kind := range object.StoredKinds() {
		byName[kind.Kind] = kind
	}
	byName[object.CertificateKind] = object.KindFor[*object.ManagedCertificate]()
	byName[kindHostCertificate] = object.KindFor[*object.Certificate]()
	return byName
}()

// watch makes the Monitor repeat the check when an object or its health changes.
func (j *judge) watch(ref Ref) { j.watched = append(j.watched, ref) }

// checkOf returns the Check of another subject.
func (j *judge) checkOf(subject Ref) Check {
	j.watch(subject)
	if check := j.checks[subject]; check != nil {
		return *check
	}
	return Check{Subject: subject, State: Healthy}
}

// commitOf returns the abbreviated commit that last changed an object, or "" if Git does not declare the object.
func (j *judge) commitOf(obj object.Object) string {
	key := state.Key{Namespace: obj.GetNamespace(), Name: object.SourceName(object.KindOf(obj), obj.GetName())}
	source, ok := state.Get[*object.Source](j.view, key)
	if !ok {
		return ""
	}
	return abbreviate(source.Spec.Commit)
}

// specOf returns what Git wants of an object.
func (j *judge) specOf(obj object.Object) spec {
	s := spec{commit: j.commitOf(obj)}
	if w := object.KindOf(obj).Workload; w != nil {
		s.template = w.Template(obj)
	}
	return s
}

func abbreviate(commit string) string { return commit[:min(len(commit), shortCommitLength)] }

// failAfter returns a Progressing verdict until its reason has lasted for the grace. Then the verdict is Degraded, and
// has the given text.
func (j *judge) failAfter(grace time.Duration, v verdict, text string) verdict {
	deadline := j.now.Add(grace)
	if j.past.reason() == v.Reason {
		deadline = j.past.recheckAt // zero once it has passed
	}
	if j.now.Before(deadline) {
		v.recheckAt = deadline
		return v
	}
	v.State, v.Steps[0].Text, v.recheckAt = Degraded, text, time.Time{}
	return v
}

// newVerdict returns a verdict with one Step, which is about the subject.
func newVerdict(subject Ref, s State, reason, text, command string) verdict {
	return verdict{Check: Check{
		Subject: subject,
		State:   s,
		Reason:  reason,
		Steps:   []Step{{Ref: subject, Text: text, Command: command}},
	}}
}

// newAdvisory is like newVerdict for a problem that makes no workload fail yet.
func newAdvisory(subject Ref, reason, text, command string) verdict {
	v := newVerdict(subject, Degraded, reason, text, command)
	v.Advisory = true
	return v
}

// describeCommand returns the command that describes an object.
func describeCommand(ref Ref) string {
	kind := kindsByName[ref.Kind].Singular()
	if ref.Kind == kindBackup {
		kind += "." + object.GroupVersion.Group // a custom resource may have the same name
	}
	command := fmt.Sprintf("mainstay describe %s/%s", kind, ref.Name)
	if ref.Namespace != "" {
		command += " -n " + ref.Namespace
	}
	return command
}

// withDetail appends another component's message to a text, as one line of limited length.
func withDetail(text, detail string) string {
	runes := []rune(object.OneLine(detail))
	switch {
	case len(runes) == 0:
		return text
	case len(runes) > maxDetailLength:
		runes = append(runes[:maxDetailLength], '…')
	}
	return text + ": " + string(runes)
}

// earliest returns the earlier of two times. The zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func formatDate(t time.Time) string { return t.UTC().Format("2 January 2006") }
