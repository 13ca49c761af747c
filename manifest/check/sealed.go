package check

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Unseal opens SealedSecrets; see sealed.Opener.Open.
type Unseal func(
	ctx context.Context, secrets []*sealed.Secret, keys [][]byte,
) (encrypted.Plaintexts, []sealed.Failure, error)

// resolveSealed replaces each SealedSecret in all with its Secret, and adds their problems to in. If the tree declares
// their CustomResourceDefinition but no key, they stay custom resources.
func (t Tree) resolveSealed(ctx context.Context, all []decode.Located, in *content) ([]decode.Located, error) {
	isSealed := func(d decode.Located) bool { return d.Sealed != nil }
	if !slices.ContainsFunc(all, isSealed) {
		return all, nil
	}
	var s sealedSecrets
	isDefined := false
	for _, d := range all {
		isDefined = isDefined || d.ID == decode.Identity{Kind: "CustomResourceDefinition", Name: sealed.Definition}
		if isSealed(d) {
			s.secrets = append(s.secrets, d)
		} else if sealed.IsKey(d.Object) {
			s.keys = append(s.keys, d)
		}
	}
	if isDefined && len(s.keys) == 0 {
		return all, nil
	}
	if !in.unparsed.All && len(in.problems) == 0 { // otherwise the keys may be in a file that failed
		s.checkKeys()
	}
	secrets := s.convert(nil, &in.unparsed)
	if t.Unseal != nil && len(in.problems)+len(s.problems) == 0 {
		values, err := s.open(ctx, t.Unseal)
		if err != nil {
			return nil, fmt.Errorf("open the SealedSecrets: %w", err)
		}
		secrets = s.convert(values, &in.unparsed)
	}
	in.problems = append(in.problems, s.problems...)
	return append(slices.DeleteFunc(all, isSealed), secrets...), nil
}

// sealedSecrets holds the SealedSecrets of a tree, and the keys for them.
type sealedSecrets struct {
	secrets, keys []decode.Located
	problems      []object.Problem
}

func (s *sealedSecrets) report(d decode.Located, code object.ProblemCode, pos yamltree.Position, message string) {
	p := d.ProblemAt(code, pos, "", "%s", message)
	p.Object = d.SealedTitle()
	s.problems = append(s.problems, p)
}

func (s *sealedSecrets) checkKeys() {
	values := 0
	for _, d := range s.secrets {
		values += d.Sealed.Values()
	}
	switch first := s.secrets[0]; {
	case len(s.keys) == 0:
		message := "needs the keys of the Sealed Secrets controller, but none is declared: save the output of " +
			"`kubectl get secret -A -l " + sealed.KeyLabel + " -o yaml`, and run `mainstay secret encrypt FILE`"
		if more := len(s.secrets) - 1; more > 0 {
			message += fmt.Sprintf(" (and %d more)", more)
		}
		s.report(first, object.CodeUndeclaredReference, first.Pos, message)
	case len(s.keys) > sealed.MaxKeys || values*len(s.keys) > sealed.MaxAttempts:
		const text = "%d keys are declared for %d sealed values; " +
			"the limits are %d keys, and %d for keys times values: " +
			"run `kubeseal --re-encrypt` on the files, and remove the older keys"
		s.report(first, object.CodeLimitExceeded, first.Pos,
			fmt.Sprintf(text, len(s.keys), values, sealed.MaxKeys, sealed.MaxAttempts))
	}
}

// convert returns the Secrets that have no problems. They have placeholders if values is nil.
func (s *sealedSecrets) convert(values encrypted.Plaintexts, unparsed *decode.Unparsed) (secrets []decode.Located) {
	for _, d := range s.secrets {
		secret, problems := d.AsSecret(values)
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
	var secrets []*sealed.Secret
	for _, d := range s.secrets {
		secrets = append(secrets, d.Sealed.Secret)
	}
	var keys [][]byte
	for _, d := range s.keys {
		keys = append(keys, d.Object.(*corev1.Secret).Data[corev1.TLSPrivateKeyKey])
	}
	values, failures, err := unseal(ctx, secrets, keys)
	if bad, ok := errors.AsType[*sealed.KeyError](err); ok {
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
