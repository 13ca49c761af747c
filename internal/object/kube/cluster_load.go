package kube

import (
	"cmp"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxLoadEntries limits each list that validateLoadFields checks. Every object is compared with every rule of
// spec.skip.
const maxLoadEntries = 1000

// validateLoadFields validates the settings of a Cluster that say how its repository is read.
func validateLoadFields(at *field.Path, spec *object.ClusterSpec) field.ErrorList {
	return slices.Concat(
		validateEntries(at.Child("repositoryURLs"), spec.RepositoryURLs, checkRepositoryURL),
		validateEntries(at.Child("charts"), spec.Charts, checkChartPattern),
		validateComposeProjects(at.Child("compose"), spec.Compose),
		validateRuns(at.Child("runs"), spec.Runs),
		validateEntries(at.Child("namespaces"), spec.Namespaces, validation.IsDNS1123Label),
		validateEntries(at.Child("ingressClasses"), spec.IngressClasses, validation.IsDNS1123Subdomain),
		validateEntries(at.Child("skip"), spec.Skip, checkSkipRule),
		validateEntries(at.Child("deployAnyway"), spec.DeployAnyway, validation.IsDNS1123Label),
		validateRestarts(at.Child("restarts"), spec.Restarts),
	)
}

var composeProjectName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)

func validateComposeProjects(at *field.Path, projects []object.ComposeProjectSpec) field.ErrorList {
	byDir := map[string][]object.ComposeProjectSpec{}
	return validateEntries(at, projects, func(p object.ComposeProjectSpec) []string {
		isOutside := func(name string) bool { return path.Clean(name) == "." || !fs.ValidPath(path.Clean(name)) }
		earlier := byDir[p.Dir()]
		byDir[p.Dir()] = append(earlier, p)
		hasSameEnvFile := func(other object.ComposeProjectSpec) bool {
			return p.EnvFile != "" && path.Clean(other.EnvFile) == path.Clean(p.EnvFile)
		}
		switch {
		case len(p.Files) == 0 || slices.ContainsFunc(p.Files, isOutside):
			return []string{"must list files below --path, such as {files: [compose.yaml, compose.prod.yaml]}"}
		case p.Name != "" && !composeProjectName.MatchString(p.Name):
			return []string{"must have a name of lower-case letters, digits, - and _"}
		case p.EnvFile != "" && isOutside(p.EnvFile):
			return []string{"must have an envFile below --path, such as production.sops.env"}
		case len(earlier) > 0 && p.Name == "":
			return []string{"starts in the same directory as an earlier entry: give it a name of its own"}
		case slices.ContainsFunc(earlier, hasSameEnvFile):
			return []string{"has the variables of an earlier entry for the same directory: give it its own envFile"}
		}
		return nil
	})
}

func validateRestarts(at *field.Path, restarts map[string]string) (errs field.ErrorList) {
	for _, key := range slices.Sorted(maps.Keys(restarts)) {
		parts := strings.Split(key, "/")
		if len(parts) != 3 || !object.IsRestartable(parts[0]) {
			const text = "must name a workload or a Pod, as in Deployment/NAMESPACE/NAME"
			errs = append(errs, field.Invalid(at.Key(key), field.OmitValueType{}, text))
		} else if _, err := time.Parse(time.RFC3339, restarts[key]); err != nil {
			const text = "must be a time such as 2030-01-31T12:00:00Z"
			errs = append(errs, field.Invalid(at.Key(key), field.OmitValueType{}, text))
		}
	}
	return errs
}

func validateRuns(at *field.Path, runs map[string]string) (errs field.ErrorList) {
	for _, key := range slices.Sorted(maps.Keys(runs)) {
		if !strings.HasPrefix(key, "CronJob/") {
			const text = "must name a scheduled service, as in CronJob/PROJECT/SERVICE"
			errs = append(errs, field.Invalid(at.Key(key), field.OmitValueType{}, text))
		} else if _, err := object.ParseRunRequests(runs[key]); err != nil {
			errs = append(errs, field.Invalid(at.Key(key), field.OmitValueType{}, err.Error()))
		}
	}
	return errs
}

// validateEntries returns an error for each entry that check rejects. It omits the values, which may hold passwords.
func validateEntries[T any](at *field.Path, entries []T, check func(T) []string) (errs field.ErrorList) {
	if len(entries) > maxLoadEntries {
		return field.ErrorList{field.TooMany(at, len(entries), maxLoadEntries)}
	}
	for i, entry := range entries {
		if details := check(entry); len(details) > 0 {
			errs = append(errs, field.Invalid(at.Index(i), field.OmitValueType{}, details[0]))
		}
	}
	return errs
}

func checkRepositoryURL(text string) []string {
	if u, err := url.Parse(text); err == nil {
		if _, has := u.User.Password(); has {
			return []string{"must not contain a password"}
		}
	}
	if !strings.ContainsAny(text, ":/") || strings.ContainsAny(text, " \t\r\n") {
		return []string{"must be the address of a Git repository, such as https://git.example.com/ops/deploy"}
	}
	return nil
}

func checkChartPattern(pattern string) []string {
	_, err := path.Match(pattern, "")
	if err != nil || pattern == "" || path.IsAbs(pattern) || slices.Contains(strings.Split(pattern, "/"), "..") {
		return []string{"must be a pattern of directories below --path, such as apps/*"}
	}
	return nil
}

func checkSkipRule(rule object.SkipRule) []string {
	switch {
	case rule == object.SkipRule{}:
		return []string{"must set group, kind, namespace, name or url"}
	case rule.URL != "" && rule != object.SkipRule{URL: rule.URL}:
		return []string{"must set either url or the other fields: use two entries"}
	}
	return nil
}

func validateFollow(at *field.Path, spec *object.ClusterSpec) field.ErrorList {
	if len(spec.Follow) > object.MaxFollowed {
		return field.ErrorList{field.TooMany(at, len(spec.Follow), object.MaxFollowed)}
	}
	uses := map[string]int{}
	return validateEntries(at, spec.Follow, func(dir string) []string {
		name := path.Base(dir)
		uses[name]++
		entries := slices.DeleteFunc(slices.Clone(spec.Compose), func(p object.ComposeProjectSpec) bool {
			return !strings.HasPrefix(p.Dir()+"/", dir+"/")
		})
		switch {
		case !fs.ValidPath(dir) || len(validation.IsDNS1123Label(name)) > 0:
			return []string{"must be a submodule below --path, with a name of lower-case letters, digits and -"}
		case name == metav1.NamespaceDefault || name == metav1.NamespaceSystem:
			return []string{"would get a namespace that the cluster uses itself: rename the submodule"}
		case uses[name] > 1:
			return []string{"would get the namespace of an earlier entry: rename the submodule"}
		case len(entries) > 1:
			return []string{"has several entries in spec.compose: for a second project, add a second submodule"}
		case len(entries) == 1 && cmp.Or(entries[0].Name, name) != name:
			return []string{"gives its project its own name: remove the name from spec.compose"}
		}
		return nil
	})
}
