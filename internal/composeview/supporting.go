package composeview

import (
	"regexp"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

var (
	dataField = regexp.MustCompile(`^(?:data|binaryData)(?:\.(.+)|\[(.+)\])$`)
	// hiddenWord matches the variable that holds a secret word of a command.
	hiddenWord = regexp.MustCompile(`^MAINSTAY_(COMMAND|ENTRYPOINT|HEALTHCHECK|POST_START|PRE_STOP)_\d+_*$`)
	// derivedField matches the fields of a workload that change only because a mounted file or a secret value does.
	derivedField = regexp.MustCompile(`^spec\.(jobTemplate\.spec\.)?template\.(` +
		`metadata\.annotations\[(checksum/files|mainstay\.dev/config-change|.*\.mainstay\.dev/files)\]|` +
		`spec\.volumes\[.*\]\.(configMap|secret|projected)\b)`)
)

// IsDerived reports whether a field only follows the files and secret values that services use.
func IsDerived(field string) bool {
	return derivedField.MatchString(field) || field == annotationField(dockeropts.ComposeFilesAnnotation)
}

// DataKeyOf names a field with data of a ConfigMap or Secret: by the path of the mounted file, or as a variable. It
// returns "" for any other field.
func DataKeyOf(obj object.Object, field string) string {
	m := dataField.FindStringSubmatch(field)
	if m == nil {
		return ""
	}
	key := m[1] + m[2]
	if path := dockeropts.FilesRecord.OrZero(obj)[key]; path != "" {
		return path
	}
	switch name, word := obj.GetName(), hiddenWord.FindStringSubmatch(key); {
	case strings.HasSuffix(name, ".users"):
		return "labels.traefik.http.middlewares." + strings.TrimSuffix(name, "users") + "basicauth.users"
	case !strings.HasSuffix(name, ".env"):
		return key
	case word != nil:
		return strings.NewReplacer("healthcheck", "healthcheck.test", "_start", "_start.command",
			"_stop", "_stop.command").Replace(strings.ToLower(word[1]))
	}
	return "environment." + key
}
