package redact

import "regexp"

var sensitiveField = regexp.MustCompile(`\.(env|envFrom|httpHeaders|requestHeaderModifier|` +
	`(vault|openBao|webhook)\.(headers|body)|target\.template\.data)(\[|\.|$)`)

// IsSensitiveField reports whether a field may be secret, in which case messages must not quote its value or unknown
// keys in it. Environment variables and HTTP headers are sensitive, and so is everything in a Secret except its name
// and namespace.
func IsSensitiveField(kind, path string) bool {
	if kind == "Secret" {
		return path != "metadata.name" && path != "metadata.namespace"
	}
	return sensitiveField.MatchString(path)
}
