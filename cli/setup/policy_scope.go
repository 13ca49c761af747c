package setup

import (
	"bytes"
	"encoding/json"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
)

// target selects the objects that a cluster-wide policy changes.
type target struct {
	kind   string
	name   string         // "" for any
	labels map[string]any // those of Pods
}

// targets returns what a cluster-wide policy may guard; nothing if it only reports. isLimited is false if it may guard
// anything, which includes all that is not understood here.
func (it item) targets() (targets []target, isLimited bool) {
	spec, _ := it.content["spec"].(map[string]any)
	switch {
	case it.Group == "templates.gatekeeper.sh": // it applies only through its constraints
		return nil, true
	case spec == nil:
	case it.Group == "constraints.gatekeeper.sh":
		return nil, slices.Contains([]string{"dryrun", "warn"}, textAt(spec, "enforcementAction"))
	case it.Kind == "CiliumClusterwideNetworkPolicy":
		return nil, it.content["specs"] == nil && deniesNoTraffic(spec)
	case it.Group == "kyverno.io" && it.Kind == "ClusterPolicy":
		targets, isLimited = kyvernoTargets(spec)
	case it.Kind == "MutatingAdmissionPolicy":
		targets, isLimited = admissionTargets(spec)
	}
	return targets, isLimited && !slices.ContainsFunc(targets, target.isEverywhere)
}

// commonKinds are those that nearly every application needs.
var commonKinds = strings.Fields("Pod Deployment StatefulSet DaemonSet Namespace Service ServiceAccount Secret " +
	"ConfigMap Gateway")

// madeKinds are those of objects that controllers make, so that no manifest shows what a policy would change.
var madeKinds = strings.Fields("ReplicaSet Endpoints EndpointSlice Node")

var kindName = regexp.MustCompile(`^[A-Z]\w*$`)

func (t target) isEverywhere() bool {
	isNarrow := t.name != "" && t.kind != "Pod" || len(t.labels) > 0 && t.kind == "Pod"
	isCommon := slices.Contains(commonKinds, t.kind) && !isNarrow
	return isCommon || slices.Contains(madeKinds, t.kind) || !kindName.MatchString(t.kind)
}

func (t target) selects(it item) bool {
	switch {
	case t.kind == "Pod":
		return it.isWorkload && !it.contradicts(t.labels)
	case t.kind == "Job" && it.Kind == "CronJob", t.kind == "PersistentVolumeClaim" && it.Kind == "StatefulSet":
		return true
	}
	return it.Kind == t.kind && (t.name == "" || t.name == it.Name)
}

// deniesNoTraffic reports whether a policy of Cilium only allows. Rules for a protocol deny what they do not match.
func deniesNoTraffic(spec map[string]any) bool {
	for _, direction := range []string{"ingress", "egress"} {
		if jsontree.At(spec, "enableDefaultDeny", direction) != false || spec[direction+"Deny"] != nil {
			return false
		}
	}
	restricts := false
	visitMaps(spec, func(m map[string]any) {
		rules, _ := json.Marshal(m["rules"]) // if it fails, the rules count
		allowsAll := m["rules"] == nil || string(rules) == `{"dns":[{"matchPattern":"*"}]}`
		restricts = restricts || !allowsAll || m["authentication"] != nil
	})
	return !restricts
}

func listAt(value any, keys ...string) []any {
	list, _ := jsontree.At(value, keys...).([]any)
	return list
}

func kyvernoTargets(spec map[string]any) (targets []target, isLimited bool) {
	rules := listAt(spec, "rules")
	for _, entry := range rules {
		rule, _ := entry.(map[string]any)
		switch {
		case rule["validate"] != nil, rule["verifyImages"] != nil:
			if mayEnforce(spec) {
				return nil, false
			}
		case rule["generate"] != nil: // a copied Secret or ConfigMap is missed by the checks of references
			if !slices.Contains(strings.Fields("Secret ConfigMap Job CronJob"), textAt(rule, "generate", "kind")) {
				return nil, false
			}
		case rule["mutate"] == nil || jsontree.At(rule, "mutate", "targets") != nil:
			return nil, false
		case !onlyTunes(rule["mutate"]):
			targets = append(targets, matchedKinds(rule["match"])...)
		}
	}
	return targets, len(rules) > 0
}

// mayEnforce reports whether a policy of Kyverno has an action other than Audit, which is the default.
func mayEnforce(spec map[string]any) (found bool) {
	visitMaps(spec, func(m map[string]any) {
		for key, value := range m {
			action, _ := value.(string)
			isAction := strings.Contains(strings.ToLower(key), "failureaction")
			found = found || isAction && !strings.EqualFold(action, "Audit")
		}
	})
	return found
}

// matchedKinds returns a target for each kind in the match of a Kyverno rule. A filter without kinds matches all.
func matchedKinds(match any) (targets []target) {
	filters := slices.Concat(listAt(match, "any"), listAt(match, "all"))
	if len(filters) == 0 {
		filters = []any{match}
	}
	for _, filter := range filters {
		kinds := listAt(filter, "resources", "kinds")
		if len(kinds) == 0 {
			kinds = []any{"*"}
		}
		for _, kind := range kinds {
			name, _ := kind.(string)
			targets = append(targets, target{kind: path.Base(name)})
		}
	}
	return targets
}

// tuningFields restrict nobody's access. "(name)" only selects containers.
var tuningFields = strings.Fields("(name) resources ttlSecondsAfterFinished revisionHistoryLimit")

// tuningPath lists the fields that lead to tuningFields in a mutation.
var tuningPath = strings.Fields("patchStrategicMerge spec template jobTemplate containers initContainers")

// onlyTunes reports whether a mutation of Kyverno sets nothing but tuningFields.
func onlyTunes(patch any) bool {
	switch patch := patch.(type) {
	case []any:
		return !slices.ContainsFunc(patch, func(entry any) bool { return !onlyTunes(entry) })
	case map[string]any:
		for key, value := range patch {
			leadsToTuning := slices.Contains(tuningPath, key) && onlyTunes(value)
			if !leadsToTuning && !slices.Contains(tuningFields, key) {
				return false
			}
		}
		return true
	}
	return false
}

// These match a whole condition that compares an object's name, or one of its labels, with a literal.
var (
	nameCondition  = regexp.MustCompile(`^\s*object\.metadata\.name\s*==\s*["']([\w.-]+)["']\s*$`)
	labelCondition = regexp.MustCompile(`^\s*object\.metadata\.labels\[["']([\w./-]+)["']\]` +
		`\s*==\s*["']([\w.-]+)["']\s*$`)
)

// admissionTargets returns the targets of a MutatingAdmissionPolicy. All its conditions must hold, so those that are
// not understood can be left out.
func admissionTargets(spec map[string]any) (targets []target, isLimited bool) {
	t := target{labels: map[string]any{}}
	for _, condition := range listAt(spec, "matchConditions") {
		expression, _ := jsontree.At(condition, "expression").(string)
		if m := nameCondition.FindStringSubmatch(expression); m != nil {
			t.name = m[1]
		}
		if m := labelCondition.FindStringSubmatch(expression); m != nil {
			t.labels[m[1]] = m[2]
		}
	}
	for _, rule := range listAt(spec, "matchConstraints", "resourceRules") {
		for _, resource := range listAt(rule, "resources") {
			name, _ := resource.(string)
			kind, ok := object.ByName(name)
			if !ok {
				return nil, false
			}
			t.kind = kind.Kind
			targets = append(targets, t)
		}
	}
	return targets, len(targets) > 0
}

// mayBePatched reports whether an application or one of its kustomizations names an object or its kind, so that the
// object may differ from its file. v may be nil.
func (r *round) mayBePatched(id source.ID, names []string, v *survey.Verdict) bool {
	var texts [][]byte
	if v != nil && v.Object.Value.Get("spec") != nil {
		texts = append(texts, v.Object.Value.Get("spec").AppendJSON(nil))
	}
	for _, name := range names {
		if source.IsKustomization(name) {
			texts = append(texts, r.read(name))
		}
	}
	return slices.ContainsFunc(texts, func(text []byte) bool {
		hasName := bytes.Contains(text, []byte("name: "+id.Name)) || bytes.Contains(text, []byte(`"`+id.Name+`"`))
		return bytes.Contains(text, []byte(id.Kind)) || hasName && bytes.Contains(text, []byte("patch"))
	})
}

// readPolicy returns the content of a cluster-wide policy that the loader has rejected, or nil if it is not certain.
func (r *round) readPolicy(it item) map[string]any {
	if it.app == nil || !it.isPolicy() || !it.isClusterWide() {
		return nil
	}
	if r.mayBePatched(it.ID, r.onDisk(r.found.reachableFrom(r.directoriesOf(it.app))), it.app) {
		return nil
	}
	for _, written := range survey.Skim(r.read(it.path)) {
		if written.Kind == it.Kind && written.Name == it.Name {
			return written.Content
		}
	}
	return nil
}
