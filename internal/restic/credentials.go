package restic

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// The keys of the Secret with a target's credentials.
const (
	keyS3ID         = "AWS_ACCESS_KEY_ID"
	keyS3Secret     = "AWS_SECRET_ACCESS_KEY"
	keyS3Token      = "AWS_SESSION_TOKEN"
	keyS3Region     = "AWS_DEFAULT_REGION"
	keyRESTUser     = "RESTIC_REST_USERNAME"
	keyRESTPassword = "RESTIC_REST_PASSWORD"
	keySSH          = "ssh-privatekey"
	keyKnownHosts   = "known_hosts"
	keyCA           = "ca.crt"
)

var credentialKeys = []string{
	keyS3ID, keyS3Secret, keyS3Token, keyS3Region, keyRESTUser, keyRESTPassword, keySSH, keyKnownHosts, keyCA,
}

// requiredKeys keeps restic and ssh from using the node's own identity, such as the role of a cloud instance.
var requiredKeys = map[backend][]string{
	backendS3:   {keyS3ID, keyS3Secret},
	backendSFTP: {keySSH, keyKnownHosts},
}

// ValidateCredentials checks that all keys of a Secret are known.
func ValidateCredentials(keys []string) error {
	for _, key := range slices.Sorted(slices.Values(keys)) {
		if !slices.Contains(credentialKeys, key) {
			return fmt.Errorf("key %q is not supported: use %s", key, strings.Join(credentialKeys, ", "))
		}
	}
	return nil
}

// RequiredKeys returns the keys that the Secret of a valid target must have.
func RequiredKeys(location string) []string {
	parsed, _ := parseTarget(location)
	return slices.Clone(requiredKeys[parsed.backend])
}

// RequireCredentials checks that keys include those that a valid target needs.
func RequireCredentials(location string, keys []string) error {
	parsed, err := parseTarget(location)
	if err != nil {
		return err
	}
	for _, key := range requiredKeys[parsed.backend] {
		if !slices.Contains(keys, key) {
			return fmt.Errorf("%s: needs the key %s in the Secret that secretRef names", parsed.backend, key)
		}
	}
	return nil
}

// Available reports whether restic is installed.
func Available() bool {
	_, err := exec.LookPath("restic")
	return err == nil
}
