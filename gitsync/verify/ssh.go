package verify

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// gitNamespace keeps a signature that was made for another purpose from being accepted for a commit.
const gitNamespace = "git"

// errSSHAlgorithm completes a sentence about a commit.
var errSSHAlgorithm = errors.New("is signed with a weak or unknown SSH algorithm, such as SHA-1 or DSA")

// errNotListed completes a sentence about a key.
var errNotListed = errors.New("is not in the --signers file")

// checkSSH verifies an SSH signature. Like Git, it uses the committer date as the time of signing.
func (s *Signers) checkSSH(payload, armored []byte, committed time.Time) (object.Signer, error) {
	sig, err := sshsig.Unarmor(armored)
	if errors.Is(err, sshsig.ErrUnsupportedSignatureFormat) || errors.Is(err, sshsig.ErrUnsupportedKeyType) {
		return object.Signer{}, errSSHAlgorithm
	}
	if err != nil {
		return object.Signer{}, errMalformed
	}
	key := sig.PublicKey
	if cert, ok := key.(*ssh.Certificate); ok {
		key = cert.Key
	}
	fingerprint := ssh.FingerprintSHA256(key)
	err = sshsig.Verify(bytes.NewReader(payload), sig, sig.PublicKey, sig.HashAlgorithm, gitNamespace)
	if errors.Is(err, sshsig.ErrInvalidCertificate) {
		return object.Signer{}, fmt.Errorf("is signed by SSH key %s, which has no valid certificate", fingerprint)
	}
	if err != nil {
		return object.Signer{}, fmt.Errorf("does not match its signature by SSH key %s", fingerprint)
	}
	reason := errNotListed
	for _, allowed := range s.ssh {
		name, err := allowed.identify(sig.PublicKey, committed)
		if err == nil {
			return object.Signer{Name: name, Key: fingerprint}, nil
		}
		if !errors.Is(err, errNotListed) {
			reason = err
		}
	}
	return object.Signer{}, fmt.Errorf("is signed by SSH key %s, which %w", fingerprint, reason)
}

// identify returns the name under which this line allows a key or certificate to sign commits at the given time.
func (a *allowedSigner) identify(key ssh.PublicKey, at time.Time) (string, error) {
	cert, isCert := key.(*ssh.Certificate)
	if isCert {
		key = cert.SignatureKey
	}
	switch {
	case isCert != a.isCA || !bytes.Equal(key.Marshal(), a.key.Marshal()):
		return "", errNotListed
	case !matchesPatterns(a.namespaces, gitNamespace):
		return "", errors.New("is not allowed to sign in the namespace git")
	case at.Before(a.validAfter):
		return "", errors.New("was not yet valid at the commit's date")
	case !a.validBefore.IsZero() && at.After(a.validBefore):
		return "", errors.New("had expired at the commit's date")
	case isCert:
		return a.identifyCertificate(cert, at)
	}
	return a.principals, nil
}

// identifyCertificate returns the first principal of a certificate that this line allows.
func (a *allowedSigner) identifyCertificate(cert *ssh.Certificate, at time.Time) (string, error) {
	i := slices.IndexFunc(cert.ValidPrincipals, func(name string) bool { return matchesPatterns(a.principals, name) })
	if i < 0 || cert.CertType != ssh.UserCert {
		return "", errors.New("has no user certificate for an allowed principal")
	}
	checker := ssh.CertChecker{Clock: func() time.Time { return at }}
	if err := checker.CheckCert(cert.ValidPrincipals[i], cert); err != nil {
		return "", fmt.Errorf("had no valid certificate at the commit's date (%.100s)", err)
	}
	return cert.ValidPrincipals[i], nil
}
