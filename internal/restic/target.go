// Package restic runs restic, version 0.14 or later, and decides which snapshots are restored and kept.
//
// A target is a location in restic's syntax, below which each claim has a repository. Targets and credentials come from
// Git, so they can never name a program, an option or a file of the node. Start at Open.
package restic

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

type backend string

const (
	backendLocal backend = "local"
	backendS3    backend = "s3"
	backendSFTP  backend = "sftp"
	backendREST  backend = "rest"
)

// target is a parsed location.
type target struct {
	backend backend
	url     url.URL // has only a Path if the backend is local, and no Scheme for SFTP
}

// Neither can begin with a dash, or holds a character that ssh or restic's options treat specially.
var (
	validHost = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$`)
	validUser = regexp.MustCompile(`^\w[\w.@-]*$`)
)

var errPasswordInTarget = errors.New("must not contain credentials: put them in the Secret that secretRef names")

// ValidateTarget checks a target. The error does not repeat it, since it may hold a password.
func ValidateTarget(location string) error {
	_, err := parseTarget(location)
	return err
}

// bucketHost matches the address of one bucket at AWS, such as vault.s3.eu-west-1.amazonaws.com.
var bucketHost = regexp.MustCompile(`^[a-z0-9.-]+\.s3([.-][a-z0-9-]+)?\.amazonaws\.com$`)

// CheckS3Host returns an error if the host of an S3 target looks like a bucket, as in s3://BUCKET/PATH for AWS's tools.
// That is only a guess, because a host's name needs no dot.
func CheckS3Host(location string) error {
	rest, isS3 := strings.CutPrefix(location, "s3:")
	address := strings.TrimPrefix(strings.TrimPrefix(rest, "//"), "https://")
	host, _, _ := strings.Cut(address, "/")
	isBareName := !strings.HasPrefix(rest, "https://") && !strings.ContainsAny(host, ".:@")
	if !isS3 || !isBareName && !bucketHost.MatchString(host) {
		return nil
	}
	const format = "takes %q for the host, and not for the bucket: " +
		"write s3:https://HOST/BUCKET[/PREFIX], with the S3 endpoint of your provider as HOST"
	return fmt.Errorf(format, host)
}

// TargetURL returns the address of a target. That of a directory has only a Path.
func TargetURL(location string) (*url.URL, error) {
	t, err := parseTarget(location)
	if t.backend == backendSFTP {
		t.url.Scheme = string(backendSFTP)
	}
	return &t.url, err
}

func parseTarget(location string) (target, error) {
	if strings.ContainsFunc(location, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return target{}, errors.New("must not contain control characters")
	}
	if slices.Contains(strings.Split(location, "/"), "..") {
		return target{}, errors.New(`must not contain ".."`)
	}
	if strings.HasPrefix(location, "/") {
		return target{backend: backendLocal, url: url.URL{Path: location}}, nil
	}
	scheme, rest, _ := strings.Cut(location, ":")
	switch scheme {
	case "s3":
		return parseS3(rest)
	case "sftp":
		return parseSFTP(rest)
	case "rest":
		address, err := parseHTTP(rest, "rest:https://HOST[:PORT][/PATH]")
		return target{backend: backendREST, url: address}, err
	case "b2", "gs", "azure", "swift":
		return target{}, fmt.Errorf("%s: is not supported: use the provider's S3 endpoint, or a mount", scheme)
	}
	return target{}, errors.New(`must be an absolute path, or begin with "s3:", "sftp:" or "rest:"`)
}

func parseS3(rest string) (target, error) {
	const form = "s3:https://HOST[:PORT]/BUCKET[/PREFIX]"
	if !strings.HasPrefix(rest, "http://") && !strings.HasPrefix(rest, "https://") {
		rest = "https://" + strings.TrimPrefix(rest, "//")
	}
	address, err := parseHTTP(rest, form)
	if bucket, _, _ := strings.Cut(strings.TrimPrefix(address.Path, "/"), "/"); err == nil && bucket == "" {
		err = errors.New("names no bucket: write " + form)
	}
	return target{backend: backendS3, url: address}, err
}

func parseHTTP(text, form string) (url.URL, error) {
	address, err := url.Parse(text)
	switch {
	case err == nil && address.User != nil:
		return url.URL{}, errPasswordInTarget
	case err != nil, address.Scheme != "http" && address.Scheme != "https", !validHost.MatchString(address.Host),
		strings.ContainsAny(text, "?#%@ "):
		return url.URL{}, errors.New("must have the form " + form)
	}
	return *address, nil
}

func parseSFTP(rest string) (target, error) {
	malformed := errors.New("must have the form sftp:USER@HOST:/PATH or sftp://USER@HOST:PORT//PATH")
	var login, dir string
	if after, isURL := strings.CutPrefix(rest, "//"); isURL {
		if strings.ContainsAny(after, "?#%") {
			return target{}, malformed
		}
		login, dir, _ = strings.Cut(after, "/")
	} else {
		login, dir, _ = strings.Cut(rest, ":")
	}
	at := strings.LastIndex(login, "@")
	if at < 0 {
		return target{}, malformed
	}
	user, host := login[:at], login[at+1:]
	switch {
	case strings.Contains(user, ":"):
		return target{}, errPasswordInTarget
	case !validUser.MatchString(user), !validHost.MatchString(host), dir == "", dir[0] == '~':
		return target{}, malformed
	}
	return target{backend: backendSFTP, url: url.URL{User: url.User(user), Host: host, Path: dir}}, nil
}

// Join returns the location of the repository at path below a target. It must never change.
//
// restic's REST server allows only two levels of directories, and one may be the user's. So there, underscores join the
// elements of path. No namespace or claim has one in its name.
func Join(target, path string) string {
	if strings.HasPrefix(target, "rest:") {
		path = strings.ReplaceAll(path, "/", "_")
	}
	return strings.TrimRight(target, "/") + "/" + path
}

var userAndPassword = regexp.MustCompile(`^((?:\w+:)?(?:\w+:)?//|\w+:)[^@]*:.*@`)

// Redact removes credentials from a location. A valid target has none.
func Redact(location string) string {
	if ValidateTarget(location) == nil {
		return location
	}
	return userAndPassword.ReplaceAllString(location, "${1}"+redact.Hidden+"@")
}
