package flux

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// lockdown holds the flags of a Flux controller that limit tenants. They apply although the controller never runs.
type lockdown struct {
	namespace        string // the controller's
	defaultAccount   string
	noCrossNamespace bool
	noRemoteBases    bool
}

var lockdownFlag = regexp.MustCompile(
	`--(default-service-account|no-cross-namespace-refs|no-remote-bases)(?:[= ]([\w.-]*))?`)

// readLockdown returns the flags of the controller for a kind, from its Deployment or from a FluxInstance.
func readLockdown(scope *source.Scope, kind string) lockdown {
	l := lockdown{namespace: fluxSystem}
	controller := "kustomize-controller"
	if kind == "HelmRelease" {
		controller = "helm-controller"
	}
	for _, o := range scope.All("apps", "Deployment") {
		if args, _, ok := o.Value.Lookup("spec.template.spec.containers[0].args"); ok && o.Name == controller {
			l.namespace = o.Namespace
			var words []string
			for _, arg := range args.Items {
				words = append(words, arg.Text)
			}
			l.readFlags(strings.ReplaceAll(strings.Join(words, " "), " -", "\n-"))
		}
	}
	for _, o := range instances(scope) {
		l.namespace = o.Namespace
		l.readInstance(o.Value.Get("spec"), controller)
	}
	// Flux Operator's chart declares the FluxInstance, but is skipped.
	chart := source.ID{Group: helmGroup, Kind: "HelmRelease", Namespace: fluxSystem, Name: "flux-instance"}
	if o := scope.Find(chart); o != nil {
		l.readInstance(o.Value.Get("spec").Get("values").Get("instance"), controller)
	}
	return l
}

func instances(scope *source.Scope) []*source.Object {
	return scope.All("fluxcd.controlplane.io", "FluxInstance")
}

func (l *lockdown) readInstance(spec *yamltree.Value, controller string) {
	if cluster := spec.Get("cluster"); cluster != nil && textAt(cluster, "multitenant") == "true" {
		l.defaultAccount = cmp.Or(textAt(cluster, "tenantDefaultServiceAccount"), "default")
		l.noCrossNamespace, l.noRemoteBases = true, true
	}
	for _, patch := range yamltree.ListField(spec.Get("kustomize"), "patches") {
		name := cmp.Or(textAt(patch, "target.name"), controller)
		if matches, _ := regexp.MatchString("^(?:"+name+")$", controller); matches {
			l.readFlags(textAt(patch, "patch"))
		}
	}
}

func (l *lockdown) readFlags(text string) {
	for _, flag := range lockdownFlag.FindAllStringSubmatch(text, -1) {
		on, err := strconv.ParseBool(flag[2])
		switch on = on || err != nil; flag[1] {
		case "default-service-account":
			l.defaultAccount = flag[2]
		case "no-cross-namespace-refs":
			l.noCrossNamespace = on
		default:
			l.noRemoteBases = on
		}
	}
}

// administrators are the service accounts that an installation of Flux binds to cluster-admin.
var administrators = []string{"kustomize-controller", "helm-controller", "flux-operator"}

// limit returns the limit of an application with the given serviceAccountName, or nil if it has no account.
func (l lockdown) limit(o *source.Object, account string) *source.Limit {
	account = cmp.Or(account, l.defaultAccount)
	if account == "" {
		return nil
	}
	if o.Namespace == l.namespace && slices.Contains(administrators, account) {
		return &source.Limit{}
	}
	id := source.ID{Kind: "ServiceAccount", Namespace: o.Namespace, Name: account}
	return &source.Limit{At: o.Place("spec.serviceAccountName"), Account: id}
}

// resolve returns the source that a reference names. It returns false if the reference is not allowed.
func (l lockdown) resolve(r *source.Report, field string, ref reference) (source.ID, bool) {
	namespace := cmp.Or(ref.Namespace, r.Object.Namespace)
	id := source.ID{Group: sourceGroup, Kind: ref.Kind, Namespace: namespace, Name: ref.Name}
	if l.noCrossNamespace && namespace != r.Object.Namespace {
		r.Addf(object.CodeAdmissionDenied, field+".namespace", "is another namespace, which Flux's flag "+
			"--no-cross-namespace-refs forbids: declare the source in namespace %s", r.Object.Namespace)
		return id, false
	}
	return id, require(r, field+".kind") && require(r, field+".name")
}
