package convert

import (
	"context"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// buildRow is the row of keys.txt whose keys addBuild checks.
const buildRow = "services.*.build"

// buildFields has the key below build for each field of an ImageBuild's spec.
var buildFields = map[string]string{
	"args":             "args",
	"context":          "context",
	"dockerfile":       "dockerfile",
	"dockerfileInline": "dockerfile_inline",
	"labels":           "labels",
	"secrets":          "secrets",
	"target":           "target",
}

// whyPulled returns why the image of a service with build is pulled, or "" if it is built.
func (s *service) whyPulled() string {
	building := []string{
		"", types.PullPolicyBuild, types.PullPolicyNever, types.PullPolicyMissing, types.PullPolicyIfNotPresent,
	}
	switch {
	case s.Image == "":
	case !slices.Contains(building, s.PullPolicy):
		return "pull_policy asks for the published image, so each release needs a new tag: " +
			"to build it, remove pull_policy"
	case strings.Contains(s.Image, "@"):
		return "the image has a digest: to build it, remove the digest"
	}
	return ""
}

func (s *service) isBuilt() bool { return s.Build != nil && s.whyPulled() == "" }

// IsBuilt reports whether a service asks for its image to be built.
func IsBuilt(s types.ServiceConfig) bool { return (&service{ServiceConfig: s}).isBuilt() }

// imageOf returns the name of a service's image. It defaults as in Compose.
func (o *output) imageOf(s *service, projectName string) string {
	if s.Image != "" {
		return s.Image
	}
	name := strings.ToLower(projectName + "-" + s.Name)
	if _, err := reference.ParseNormalizedNamed(name); err != nil {
		return o.namespace.Name + "-" + s.name
	}
	return name
}

// addBuild adds the ImageBuild of a service, if it has one.
func (m *mounter) addBuild(ctx context.Context, s *service) {
	key := s.key.Child("build")
	if !s.isBuilt() {
		if s.Build != nil {
			m.note(object.CodeNoEffect, key, "has no effect, because %s", s.whyPulled())
		}
		return
	}
	before := len(m.problems)
	build := &object.ImageBuild{ObjectMeta: m.ownedBy(s, s.name), Spec: m.buildSpec(s, key)}
	build.Spec.Secrets = m.buildSecrets(ctx, s, key.Child("secrets"))
	m.checkKeysBelow(m.valueAt(key), key, buildRow+".")

	o := m.add(build, key)
	o.Origins["spec.image"] = s.key.Child("image")
	for field, name := range buildFields {
		o.Origins["spec."+field] = key.Child(name)
	}
	o.MayBePulled = s.Image != ""
	o.BuildProblems, m.problems = slices.Clone(m.problems[before:]), m.problems[:before]
}

func (m *mounter) buildSpec(s *service, key project.Key) object.ImageBuildSpec {
	b := s.Build
	spec := object.ImageBuildSpec{
		Image:            m.imageOf(s, m.project.Name),
		Context:          m.publicText(key.Child("context"), b.Context),
		Dockerfile:       m.publicText(key.Child("dockerfile"), b.Dockerfile),
		DockerfileInline: m.publicText(key.Child("dockerfile_inline"), b.DockerfileInline),
		Target:           m.publicText(key.Child("target"), b.Target),
		NoCache:          b.NoCache,
		Pull:             b.Pull,
	}
	if spec.Context == "" { // it is refused, and one mistake is one problem
		spec.Context = "."
	}
	for _, name := range sortedKeys(b.Args) {
		if value := b.Args[name]; value != nil && m.isPublic(key.Child("args"), name, *value) {
			spec.Args = withEntry(spec.Args, name, *value)
		}
	}
	for _, name := range sortedKeys(b.Labels) {
		if m.isPublic(key.Child("labels"), name, b.Labels[name]) {
			spec.Labels = withEntry(spec.Labels, name, b.Labels[name])
		}
	}
	switch b.Network {
	case "", "default":
	case object.BuildNetworkNone:
		spec.Network = b.Network
	default:
		m.note(object.CodeNoEffect, key.Child("network"), "has no effect: builds use the engine's default network")
	}
	return spec
}

// publicText returns the value of a key below build, or "" if it is refused.
func (r *report) publicText(key project.Key, value string) string {
	if !r.isPublic(key[:len(key)-1], key[len(key)-1], value) {
		return ""
	}
	return value
}

// isPublic refuses a secret value in an entry of a map. The image's history would have it, and so would the API (P11).
func (r *report) isPublic(parent project.Key, name, value string) bool {
	const remedy = "but a build shows it to everyone who may see the image: " +
		"list it in build.secrets and use `RUN --mount=type=secret`"
	key := parent.Child(name)
	isSecret := func(v project.Variable) bool {
		return v.Value != "" && (redact.IsSecret(v.Name, v.Value) || redact.IsSecret(name, value) ||
			redact.Passwords(v.Value) != v.Value)
	}
	switch {
	case encrypted.HasPlaceholder(name):
		r.refuse(object.CodeInvalidValue, parent, "a name uses an encrypted value: write it as plain text")
	case encrypted.HasPlaceholder(value):
		r.refuse(object.CodeInvalidValue, key, "uses an encrypted value, %s, or keep it in a plain .env", remedy)
	case slices.ContainsFunc(r.project.VariablesOf(key), isSecret):
		r.refuse(object.CodeInvalidValue, key, "uses a variable that seems to be secret, %s; "+
			"if it is public, write its value here", remedy)
	default:
		return true
	}
	return false
}

// buildSecrets stores the secrets of a service's build like those that are mounted.
func (m *mounter) buildSecrets(ctx context.Context, s *service, list project.Key) (secrets []object.BuildSecret) {
	for i, ref := range s.Build.Secrets {
		declared, isDeclared := m.project.Secrets[ref.Source]
		o := fileObject{FileObjectConfig: types.FileObjectConfig(declared), isSecret: true}
		o.key = project.Key{"secrets", ref.Source}
		switch key := list.Child(i); {
		case !isDeclared:
			m.refuse(object.CodeUndeclaredReference, key, "is not declared: add it to the top-level secrets")
		case strings.HasPrefix(o.File, "/") || isInHome(o.File):
			m.refuse(object.CodeUnsupportedValue, key,
				"is a file of the node, but any node may build: commit it, encrypted with `mainstay secret encrypt`")
		case o.Environment != "" && o.Content == "":
			m.refuse(object.CodeUndeclaredReference, key, "its variable is not set: set it in an encrypted .env")
		default:
			if secret, ok := m.storeBuildSecret(ctx, key, o); ok {
				secret.ID = buildSecretID(ref)
				secrets = append(secrets, secret)
			}
		}
	}
	return secrets
}

// buildSecretID returns the id by which a Dockerfile mounts a secret.
func buildSecretID(ref types.ServiceSecretConfig) string {
	if ref.Target == "" || ref.Target == "/run/secrets/"+ref.Source { // compose-go's default
		return ref.Source
	}
	return ref.Target
}

func (m *mounter) storeBuildSecret(ctx context.Context, key project.Key, o fileObject) (object.BuildSecret, bool) {
	before := len(m.problems)
	set := m.store.once(o.key.String(), func() *fileSet { return m.storeFileObject(ctx, o) })
	if set != nil && len(set.projected.Sources) == 1 {
		if stored := set.projected.Sources[0].Secret; stored != nil && len(stored.Items) == 1 {
			return object.BuildSecret{SecretName: stored.Name, Key: stored.Items[0].Key}, true
		}
	}
	if len(m.problems) == before {
		m.refuse(object.CodeInvalidFile, key, "must be one file in Git, of at most %d KiB", maxChunkBytes>>10)
	}
	return object.BuildSecret{}, false
}
