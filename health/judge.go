package health

import (
	"fmt"
	"reflect"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/certapi"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxDetailLength limits how many characters of another component's message a Step quotes.
	maxDetailLength = 300
)

// verdict is a Check, and when it may change even if no object does. The zero value is Healthy.
type verdict struct {
	Check
	recheckAt      time.Time // zero for never
	freesRoom      bool      // a Pod of the subject is terminating
	plannedStopEnd time.Time // see the function plannedStopEnd
	dueSince       time.Time // see failIfOverdue
}

// inputs is what one check may read. A check is a pure function of its inputs and its subject.
type inputs struct {
	view   state.Reader
	now    time.Time
	past   history              // what earlier checks of the same subject found
	checks map[Ref]*Check       // the results for other subjects; read them with checkOf
	routes map[Ref]*route       // the host names of Ingresses and routes
	shared map[reflect.Type]any // see oncePerRound

	backends map[Ref][]backend // those of all routes, by Service
	onDemand func(Ref)         // computes a missing result; nil in a Monitor, which has them all

	baselines *object.BaselineCache // lasts for many rounds; nil unless in a Monitor

	// watched lists what else the check has read. The check is repeated when any of it changes.
	watched []Ref
}

// oncePerRound returns a value that the checks of one round share, such as an index. The first check that needs it
// builds it. There is one value of each type.
func oncePerRound[T any](in *inputs, build func() T) T {
	if in.shared == nil {
		in.shared = map[reflect.Type]any{}
	}
	key := reflect.TypeFor[T]()
	if _, ok := in.shared[key]; !ok {
		in.shared[key] = build()
	}
	return in.shared[key].(T)
}

// objectOf returns the object of a Ref, or nil if it does not exist.
func objectOf(view state.Reader, ref Ref) object.Object {
	kind, known := kindsByName[ref.Kind]
	if !known || !state.HasKind(view, kind) {
		return nil
	}
	obj, ok := state.GetKind(view, kind, state.Key{Namespace: ref.Namespace, Name: ref.Name})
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
	byName[certapi.CertificateKind] = object.KindFor[*certapi.ManagedCertificate]()
	byName[kindHostCertificate] = object.KindFor[*object.Certificate]()
	return byName
}()

// watch makes the Monitor repeat the check when an object or its health changes.
func (in *inputs) watch(ref Ref) {
	isRepeat := len(in.watched) > 0 && in.watched[len(in.watched)-1] == ref
	if in.onDemand == nil && !isRepeat {
		in.watched = append(in.watched, ref)
	}
}

// loadRoutes reads the routes, unless a Monitor has supplied them.
func (in *inputs) loadRoutes() {
	if in.routes == nil {
		in.routes = routesOf(in.view)
		in.backends = backendsByService(in.routes)
	}
}

// checkOf returns the Check of another subject.
func (in *inputs) checkOf(subject Ref) Check {
	if in.onDemand != nil {
		in.onDemand(subject)
	}
	in.watch(subject)
	if check := in.checks[subject]; check != nil {
		return *check
	}
	return Check{Subject: subject, State: Healthy}
}

// commitOf returns the abbreviated commit that last changed an object, or "" if Git does not declare the object.
func commitOf(view state.Reader, obj object.Object) string {
	key := state.Key{Namespace: obj.GetNamespace(), Name: object.SourceName(object.KindOf(obj), obj.GetName())}
	source, ok := state.Get[*object.Source](view, key)
	if !ok {
		return ""
	}
	return display.ShortCommit(source.Spec.Commit)
}

// specOf returns what Git wants of an object.
func specOf(view state.Reader, obj object.Object) spec {
	s := spec{commit: commitOf(view, obj)}
	if w := object.KindOf(obj).Workload; w != nil {
		s.template = w.Template(obj)
	}
	return s
}

// failAfter returns a Progressing verdict until its reason has lasted for the grace. Then the verdict is Degraded, and
// has the given text.
func failAfter(in *inputs, grace time.Duration, v verdict, text string) verdict {
	deadline := in.now.Add(grace)
	if in.past.reason() == v.Reason {
		deadline = in.past.recheckAt // zero once it has passed
	}
	if in.now.Before(deadline) {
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

// describeCommand returns the command that describes an object which is no Compose service.
func describeCommand(ref Ref) string { return objectCommand("describe", ref) }

func objectCommand(verb string, ref Ref) string {
	kind := kindsByName[ref.Kind].Singular()
	if ref.Kind == kindBackup || ref.Kind == kindBuild {
		kind += "." + object.GroupVersion.Group // a custom resource may have the same name
	}
	command := fmt.Sprintf("mainstay %s %s/%s", verb, kind, ref.Name)
	if ref.Namespace != "" {
		command += " -n " + ref.Namespace
	}
	return command
}

// withDetail appends another component's message to a text, as one line of limited length.
func withDetail(text, detail string) string {
	runes := []rune(display.OneLine(detail))
	switch {
	case len(runes) == 0:
		return text
	case len(runes) > maxDetailLength:
		runes = append(runes[:maxDetailLength], '…')
	}
	return text + ": " + string(runes)
}

func formatDate(t time.Time) string { return t.UTC().Format("2 January 2006") }
