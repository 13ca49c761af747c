package command

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Errors end up in the logs of CI jobs and in chats, and an argument may be a password. So an error may echo the names
// of commands, flags, objects and files, but never a value.

var (
	// commandWord matches what may be a misspelt command or flag.
	commandWord = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[A-Za-z][a-z]{0,15}(-[a-z]{1,15}){0,5}$`)
	})
	// tokenPattern matches join tokens, users' tokens and JSON Web Tokens, in whole or in part.
	tokenPattern = regexp.MustCompile(`\b(mainstay(?:-user)?1\.[\w-]+\.|eyJ)[\w.-]{8,}`)
	// urlSecret matches the credentials and the query of a URL, and the password of user:password@host.
	urlSecret = regexp.MustCompile(`(?s)^(?:[a-z+]+://(.+)@|[^:/@]*:(.+)@)?[^?]*(?:\?(.*=.*))?$`)
	// quotedText matches the quoted input in a parser's error.
	quotedText = regexp.MustCompile(`"(\\.|[^"])*"`)
)

// minSecretLength is the minimum length at which part of a secret is redacted wherever it appears. Shorter parts would
// also match ordinary words.
const minSecretLength = 6

// redactor returns a function that redacts secrets from a message. It finds the secrets in args and in cmd's flags,
// including flags set from the environment or a file.
func redactor(cmd *cobra.Command, args []string) func(string) string {
	replacements := map[string]string{} // keyed by the text to replace
	values := slices.Clone(args)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = append(values, list.GetSlice()...)
		} else {
			values = append(values, f.Value.String())
		}
	})
	for _, value := range values {
		redactCredentials(replacements, value)
	}
	for _, arg := range cmd.Flags().Args() {
		if key, value, _ := strings.Cut(arg, "="); strings.Trim(value, "=") != "" {
			replacements[arg] = key + "=…"
		}
	}
	var pairs []string
	for _, text := range slices.SortedFunc(maps.Keys(replacements), func(a, b string) int { return len(b) - len(a) }) {
		escaped := strconv.Quote(text)
		pairs = append(pairs, text, replacements[text], escaped[1:len(escaped)-1], replacements[text])
	}
	replacer := strings.NewReplacer(pairs...)
	return func(message string) string { return tokenPattern.ReplaceAllString(replacer.Replace(message), "$1…") }
}

// redactCredentials adds replacements for the secrets in value, if value is a URL or user:password@host.
func redactCredentials(replacements map[string]string, value string) {
	if strings.HasPrefix(value, "-") {
		_, value, _ = strings.Cut(value, "=")
	}
	found := urlSecret.FindStringSubmatch(value)
	if found == nil {
		return
	}
	if query := found[3]; query != "" {
		replacements["?"+query] = "?…"
	}
	credentials := cmp.Or(found[1], found[2])
	if credentials == "" || credentials == "git" { // nearly every SSH URL has the user "git"
		return
	}
	replacements[credentials+"@"] = "…@"
	password := credentials
	if _, after, ok := strings.Cut(found[1], ":"); ok {
		password = after
	}
	// A parser may split the password at a character that is reserved in URLs.
	for part := range strings.FieldsFuncSeq(password, func(r rune) bool { return strings.ContainsRune("/?#@:", r) }) {
		replacements[`":`+part+`"`] = `":…"`
		if len(part) >= minSecretLength {
			replacements[part] = "…"
		}
	}
}

// redactFlagError rewrites an error from the flag parser. The original errors echo flag values and mention Go
// functions.
func redactFlagError(err error) error {
	var invalid *pflag.InvalidValueError
	var unknown *pflag.NotExistError
	var syntax *pflag.InvalidSyntaxError
	switch {
	case errors.As(err, &invalid):
		return Explain(err, "--%s %s", invalid.GetFlag().Name, invalidValueText(invalid))
	case errors.As(err, &syntax):
		return Explain(err, "bad flag syntax: expected -f or --flag")
	case !errors.As(err, &unknown):
		return err
	case unknown.GetSpecifiedShortnames() != "": // the remaining letters may be the flag's value
		return Explain(err, "unknown flag: -%.1s", unknown.GetSpecifiedName())
	}
	return Explain(err, "unknown flag: --%s", redactedName(unknown.GetSpecifiedName()))
}

// invalidValueText says which values a flag takes.
func invalidValueText(invalid *pflag.InvalidValueError) string {
	expected := map[string]string{
		"duration": "a duration in hours, minutes or seconds, such as 48h (two days), 1h30m or 90s",
		"lifetime": "a duration in days, hours or minutes, such as 30d, 1d12h or 90m",
		"int":      "an integer",
		"int64":    "an integer",
		"bool":     "true or false",
	}[invalid.GetFlag().Value.Type()]
	if expected != "" {
		return "must be " + expected
	}
	reason := quotedText.ReplaceAllString(invalid.Unwrap().Error(), `"…"`)
	if value := invalid.GetValue(); len(value) >= minSecretLength {
		reason = strings.ReplaceAll(reason, value, "…")
	}
	return "is invalid: " + reason
}

// redactedName returns the name of an unknown command, flag or setting. It cuts off anything that may be a value, such
// as the "abc" in token:abc.
func redactedName(word string) string {
	name := word
	if end := strings.IndexAny(word, "=: "); end >= 0 {
		name = word[:end]
	}
	switch {
	case !commandWord().MatchString(name):
		return "…"
	case name != word:
		return name + "…"
	}
	return word
}
