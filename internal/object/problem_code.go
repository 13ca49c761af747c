package object

import "slices"

// ProblemCode classifies a problem or a note for programs. Codes are stable, whereas messages may be reworded. Later
// versions may add codes, and older servers send none.
type ProblemCode string

// These codes classify problems. Notes use them too, for the same mistake in a place where the mistake is harmless.
const (
	CodeInvalidFile          ProblemCode = "InvalidFile"          // a link, a binary or encrypted file, an unsafe name
	CodeInvalidCharacter     ProblemCode = "InvalidCharacter"     // a control character, a lookalike, bad UTF-8
	CodeSyntaxError          ProblemCode = "SyntaxError"          // not valid YAML or JSON
	CodeInvalidManifest      ProblemCode = "InvalidManifest"      // not an object with apiVersion and kind
	CodeInvalidKustomization ProblemCode = "InvalidKustomization" // kustomize cannot build it
	CodeUnknownKind          ProblemCode = "UnknownKind"          // a misspelled kind, or a wrong apiVersion
	CodeUnknownField         ProblemCode = "UnknownField"         // the kind has no such field
	CodeUnsupportedKind      ProblemCode = "UnsupportedKind"      // Subject is the kind
	CodeUnsupportedField     ProblemCode = "UnsupportedField"     // valid in Kubernetes, but not in Mainstay
	CodeUnsupportedValue     ProblemCode = "UnsupportedValue"     // Subject is the value, unless it may be secret
	CodeMissingField         ProblemCode = "MissingField"         // a required field is not set
	CodeInvalidValue         ProblemCode = "InvalidValue"         // a wrong type, or a value that fails validation
	CodeInvalidUpdate        ProblemCode = "InvalidUpdate"        // the live object cannot be changed in this way
	CodeUndeclaredReference  ProblemCode = "UndeclaredReference"  // Subject is the missing object
	CodeInvalidReference     ProblemCode = "InvalidReference"     // the target exists, but cannot be used this way
	CodeDuplicateObject      ProblemCode = "DuplicateObject"      // the object is declared twice
	CodeConflict             ProblemCode = "Conflict"             // two objects claim the same port, address or name
	CodeAdmissionDenied      ProblemCode = "AdmissionDenied"      // by a class, a LimitRange or a ResourceQuota
	CodeMissingKey           ProblemCode = "MissingKey"           // Subject is the recipient that the server lacks
	CodeDecryptionFailed     ProblemCode = "DecryptionFailed"     // an encrypted file is damaged, or was edited by hand
	CodeUnencryptedSecret    ProblemCode = "UnencryptedSecret"    // a Secret's values are plain text in Git
	CodePodSecurity          ProblemCode = "PodSecurity"          // it violates a Pod Security Standard
	CodePolicyViolation      ProblemCode = "PolicyViolation"      // Subject is the ValidatingAdmissionPolicy
	CodeUntrustedCommit      ProblemCode = "UntrustedCommit"      // no trusted signature, or a replayed commit
	CodeCheckFailed          ProblemCode = "CheckFailed"          // Subject is the check in spec.checks
	CodeUnavailable          ProblemCode = "Unavailable"          // Subject is the host of a remote input
	CodeDigestMismatch       ProblemCode = "DigestMismatch"       // a remote input has other bytes than it is pinned to
	CodeLimitExceeded        ProblemCode = "LimitExceeded"        // too large, too deep, or too much work
	CodeNoObjects            ProblemCode = "NoObjects"            // the path is missing or declares nothing
	CodeUpgradeRequired      ProblemCode = "UpgradeRequired"      // the storage format level is too low
	CodeDeletion             ProblemCode = "Deletion"             // a Held commit would delete this object
	CodeInternalError        ProblemCode = "InternalError"        // a bug in Mainstay
	CodeTruncated            ProblemCode = "Truncated"            // counts the entries that a list omits
)

// These codes classify only notes.
const (
	CodeNoEffect           ProblemCode = "NoEffect"           // accepted, but nothing acts on it
	CodeSkipped            ProblemCode = "Skipped"            // a file, an object or a check is skipped
	CodeSubstituted        ProblemCode = "Substituted"        // a built-in replaces the requested class or controller
	CodeNotPublic          ProblemCode = "NotPublic"          // it seems to be internal, so the nodes do not expose it
	CodeDeprecated         ProblemCode = "Deprecated"         // it works, but has a successor
	CodeSuspiciousValue    ProblemCode = "SuspiciousValue"    // valid, but probably not what the author meant
	CodeInvalidCertificate ProblemCode = "InvalidCertificate" // clients will reject the certificate
	CodeReadOnlyAPI        ProblemCode = "ReadOnlyAPI"        // a workload expects to write to the API
	CodeDeferred           ProblemCode = "Deferred"           // what an upgrade would change waits for a commit
	CodeExposedKey         ProblemCode = "ExposedKey"         // a file holds the private key of Subject, a recipient
	CodeReplacedVolume     ProblemCode = "ReplacedVolume"     // a claim takes the place of another, but not its data
	CodeRecommendation     ProblemCode = "Recommendation"     // a setting or a step that is advisable
)

// ProblemCodesLevel is the minimum storage format level at which a Revision's problems may have a Code and a Subject.
const ProblemCodesLevel = 6

// ProblemTemplateLevel added Problem.Template.
const ProblemTemplateLevel = 7

// StorableProblems returns problems as a Revision may store them at a storage format level. It does not modify its
// argument. Notes need no such conversion: they are stored in an annotation, which servers of every level preserve.
func StorableProblems(problems []Problem, level int) []Problem {
	if level >= ProblemTemplateLevel {
		return problems
	}
	stripped := slices.Clone(problems)
	for i := range stripped {
		stripped[i].Template = ""
		if level < ProblemCodesLevel {
			stripped[i].Code, stripped[i].Subject = "", ""
		}
	}
	return stripped
}
