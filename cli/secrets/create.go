package secrets

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

// Secret holds the arguments of `mainstay secret create`.
type Secret struct {
	Name, Namespace, Type string

	Literals []string // KEY=VALUE
	Files    []string // [KEY=]PATH
	EnvFiles []string
	Prompts  []string // keys whose values come from standard input

	Registry, Username, Password string
	Certificate, CertificateKey  string // paths

	File      string // "" means NAME.sops.yaml
	Overwrite bool
}

// complete checks the arguments, and fills in their defaults.
func (s *Secret) complete() error {
	s.File = resolve(cmp.Or(s.File, s.Name+".sops.yaml"))
	switch {
	case len(validation.IsDNS1123Subdomain(s.Name)) > 0:
		return errors.New("NAME must consist of at most 253 lower-case letters, digits, '-' and '.', " +
			"and begin and end with a letter or digit")
	case s.Namespace != "" && len(validation.IsDNS1123Label(s.Namespace)) > 0:
		return errors.New("--namespace must consist of at most 63 lower-case letters, digits and '-', " +
			"and begin and end with a letter or digit")
	case sops.FormatOf(s.File) != sops.YAML:
		return errors.New("--file must end in .yaml or .yml")
	case s.Registry != "" && s.Username == "":
		return errors.New("--docker-registry needs --docker-username")
	case s.Registry == "" && (s.Username != "" || s.Password != ""):
		return errors.New("--docker-username and --docker-password need --docker-registry HOST")
	case strings.ContainsAny(s.Registry, "@ ="):
		return errors.New("--docker-registry must be a host, such as registry.example.com")
	case s.Certificate == "" && s.CertificateKey != "":
		return errors.New("--tls-key needs --tls FILE, the certificate")
	case s.Registry != "" && s.Certificate != "", s.Type != "" && (s.Registry != "" || s.Certificate != ""):
		return errors.New("a Secret has one type: use only one of --docker-registry, --tls and --type")
	case s.Registry != "":
		s.Type = string(corev1.SecretTypeDockerConfigJson)
	case s.Certificate != "":
		s.Type = string(corev1.SecretTypeTLS)
		s.CertificateKey = cmp.Or(s.CertificateKey, s.Certificate)
	}
	return nil
}

// Create writes an encrypted Secret, or changes values of an existing one. It prompts only after everything else has
// been checked.
func (w *Workspace) Create(ctx context.Context, s Secret) error {
	if err := s.complete(); err != nil {
		return err
	}
	v, err := s.collect()
	if err == nil && s.Certificate != "" {
		err = w.addCertificate(v, s.Certificate, s.CertificateKey)
	}
	if err != nil {
		return err
	}
	if len(v) == 0 {
		return errors.New("the Secret has no values: give some with --from-stdin KEY, --from-literal KEY=VALUE, " +
			"--from-file, --from-env-file, --docker-registry or --tls")
	}
	t, err := w.openTarget(&s, v)
	if err != nil {
		return err
	}
	if err := w.ask(ctx, &s, v); err != nil {
		return err
	}
	text, err := t.render(&s, v)
	if err != nil {
		return err
	}
	if err := WriteFiles(map[string][]byte{s.File: text}); err != nil {
		return err
	}
	w.reportCreated(&s, t, v)
	return nil
}

func (w *Workspace) reportCreated(s *Secret, t *target, v values) {
	keys := strings.Join(slices.Sorted(maps.Keys(v)), ", ")
	if t.before == nil {
		w.printf("Wrote %s: %s, with %s.", display(s.File), describe(t.secret), keys)
	} else {
		w.printf("Updated %s: set %s in %s.", display(s.File), keys, describe(t.secret))
	}
	w.ensureClusterKey(filepath.Dir(s.File))
	switch {
	case t.before == nil:
		w.adviseOnPlacement(s.File)
	case !sops.IsEncrypted(t.before):
		w.printf(historyWarning)
	}
	w.warnOfPlainInputs(s)
	if !w.OmitsAdvice {
		w.printf(deployAdvice)
	}
}

// warnOfPlainInputs warns about input files that the next `git add` could pick up.
func (w *Workspace) warnOfPlainInputs(s *Secret) {
	inputs := slices.Clone(s.EnvFiles)
	for _, argument := range s.Files {
		inputs = append(inputs, argument[strings.IndexByte(argument, '=')+1:])
	}
	if s.CertificateKey != "" {
		inputs = append(inputs, s.CertificateKey)
	}
	root := worktreeRoot(filepath.Dir(s.File))
	for _, path := range resolveAll(inputs) {
		if root != "" && isBelow(root, path) {
			w.printf("Warning: %s is in the working tree, in plain text. If it is secret, do not commit it.",
				display(path))
		}
	}
}

const deployAdvice = "Commit and push to deploy. `mainstay plan` previews the change."

// adviseOnPlacement says what to do if a cluster would not read a new manifest.
func (w *Workspace) adviseOnPlacement(path string) {
	root := worktreeRoot(filepath.Dir(path))
	if root == "" {
		return
	}
	for _, name := range kustomizationFiles {
		dir := findUpward(filepath.Dir(path), name)
		if dir == "" || !isBelow(root, dir) {
			continue
		}
		if text, _ := readFile(filepath.Join(dir, name)); !bytes.Contains(text, []byte(relativeTo(dir, path))) {
			w.printf("Add %s to resources in %s.", relativeTo(dir, path), display(filepath.Join(dir, name)))
		}
		return
	}
	if cluster, err := w.clusterDir(filepath.Dir(path)); err == nil && !isBelow(cluster, path) {
		w.printf("The cluster starts at %s. Unless an application deploys this directory, move the file there, "+
			"or list it in a kustomization.", display(cluster))
	}
}

var kustomizationFiles = []string{"kustomization.yaml", "kustomization.yml", "Kustomization"}
