package sealed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/survey"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Unseal opens SealedSecrets; see Opener.Open.
type Unseal func(ctx context.Context, secrets []*Secret, keys [][]byte) (encrypted.Plaintexts, []Problem, error)

// Resolve replaces each SealedSecret with its Secret, which has placeholders if unseal is nil. If the tree declares
// their CustomResourceDefinition but no key, they stay custom resources. See resolve.Addon.
func (unseal Unseal) Resolve(ctx context.Context, c *manifest.Compilation) error {
	if !slices.ContainsFunc(c.All, IsSealed) {
		return nil
	}
	s := collect(c.All)
	if len(s.keys) == 0 && slices.ContainsFunc(c.All, isDefinition) {
		return nil
	}
	if !c.Unparsed.All && len(c.Problems) == 0 { // otherwise the keys may be in a file that failed
		s.checkKeys()
	}
	secrets := s.convert(nil, &c.Unparsed)
	if unseal != nil && len(c.Problems) == 0 && len(s.problems) == 0 {
		values, err := s.open(ctx, unseal)
		if err != nil {
			return fmt.Errorf("open the SealedSecrets: %w", err)
		}
		secrets = s.convert(values, &c.Unparsed)
	}
	c.Reject(s.problems...)
	c.All = append(slices.DeleteFunc(c.All, IsSealed), secrets...)
	return nil
}

// Values returns the real values of the valid SealedSecrets among objects, or nil. Resolve reports why.
func (unseal Unseal) Values(ctx context.Context, objects []decode.Located) (values encrypted.Plaintexts) {
	s := collect(objects)
	s.secrets = slices.DeleteFunc(s.secrets, func(d decode.Located) bool { return d.Converted() == nil })
	if len(s.secrets) == 0 {
		return nil
	}
	s.checkKeys()
	if len(s.problems) == 0 {
		values, _ = s.open(ctx, unseal)
	}
	return values
}

// Survey implements survey.Addon.
func Survey(s *survey.Surveyor) {
	if found := collect(s.Written); len(found.keys) == 0 {
		s.Unopened = found.secrets
	}
	for _, d := range s.Unopened {
		s.Block(d, survey.NeedsSecret, "the keys of Sealed Secrets")
	}
}

// IsSealed reports whether an object is a SealedSecret.
func IsSealed(d decode.Located) bool { return secretOf(d) != nil }

func secretOf(d decode.Located) (secret *Secret) {
	if d.Conversion != nil {
		secret, _ = d.Conversion.Data.(*Secret)
	}
	return secret
}

func isDefinition(d decode.Located) bool {
	return d.ID == decode.Identity{Kind: "CustomResourceDefinition", Name: Definition}
}

// sealedSecrets holds the SealedSecrets of a tree, and the keys for them.
type sealedSecrets struct {
	secrets, keys []decode.Located
	problems      []object.Problem
}

func collect(all []decode.Located) (s sealedSecrets) {
	for _, d := range all {
		if IsSealed(d) {
			s.secrets = append(s.secrets, d)
		} else if IsKey(d.Object) {
			s.keys = append(s.keys, d)
		}
	}
	return s
}

func (s *sealedSecrets) report(d decode.Located, code object.ProblemCode, pos yamltree.Position, message string) {
	p := d.ProblemAt(code, pos, "", "%s", message)
	p.Object = d.CandidateTitle()
	s.problems = append(s.problems, p)
}

func (s *sealedSecrets) checkKeys() {
	values := 0
	for _, d := range s.secrets {
		values += len(secretOf(d).values)
	}
	switch first := s.secrets[0]; {
	case len(s.keys) == 0:
		message := "needs the keys of the Sealed Secrets controller, but none is declared: save the output of " +
			"`kubectl get secret -A -l " + KeyLabel + " -o yaml`, and run `mainstay secret encrypt FILE`"
		if more := len(s.secrets) - 1; more > 0 {
			message += fmt.Sprintf(" (and %d more)", more)
		}
		s.report(first, object.CodeUndeclaredReference, first.Pos, message)
	case len(s.keys) > MaxKeys || values*len(s.keys) > MaxAttempts:
		const text = "%d keys are declared for %d sealed values; " +
			"the limits are %d keys, and %d for keys times values: " +
			"run `kubeseal --re-encrypt` on the files, and remove the older keys"
		s.report(first, object.CodeLimitExceeded, first.Pos,
			fmt.Sprintf(text, len(s.keys), values, MaxKeys, MaxAttempts))
	}
}

// convert returns the Secrets that have no problems. They have placeholders if values is nil.
func (s *sealedSecrets) convert(values encrypted.Plaintexts, unparsed *decode.Unparsed) (secrets []decode.Located) {
	for _, d := range s.secrets {
		secret, problems := d.Convert(values)
		if len(problems) > 0 {
			s.problems = append(s.problems, problems...)
			unparsed.Add("Secret", d.Object.GetName())
			continue
		}
		secrets = append(secrets, secret)
	}
	return secrets
}

// open returns the real values, or reports problems and returns nil.
func (s *sealedSecrets) open(ctx context.Context, unseal Unseal) (encrypted.Plaintexts, error) {
	var secrets []*Secret
	for _, d := range s.secrets {
		secrets = append(secrets, secretOf(d))
	}
	var keys [][]byte
	for _, d := range s.keys {
		keys = append(keys, d.Object.(*corev1.Secret).Data[corev1.TLSPrivateKeyKey])
	}
	values, failures, err := unseal(ctx, secrets, keys)
	if bad, ok := errors.AsType[*KeyError](err); ok {
		const field = "data[" + corev1.TLSPrivateKeyKey + "]"
		key := s.keys[bad.Index]
		s.problems = append(s.problems, key.RawFieldProblem(object.CodeDecryptionFailed, field, "%s", bad))
		return nil, nil
	}
	for _, f := range failures {
		s.report(s.secrets[f.Index], object.CodeDecryptionFailed, f.Pos, f.Message)
	}
	return values, err
}
