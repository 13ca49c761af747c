package restic

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

func TestValidateTargetAcceptsResticsSyntax(t *testing.T) {
	for _, target := range []string{
		"/srv/my backups", "s3:s3.example.com/bucket", "s3://s3.example.com/bucket/a/b/", "s3:http://[::1]:9000/bucket",
		"sftp:me@host:/srv", "sftp:me@domain@host:relative", "sftp://me@host:2222//srv", "rest:https://host:8000",
	} {
		if err := ValidateTarget(target); err != nil || Redact(target) != target {
			t.Errorf("%s: %v, redacted as %s", target, err, Redact(target))
		}
	}
}

func TestValidateTargetRefusesProgramsOptionsAndPasswords(t *testing.T) {
	for _, target := range []string{
		"", "relative", "local:/srv", "/srv/../etc", "/srv\n", "rclone:remote:path", "b2:bucket:path",
		"s3:host", "s3:https://host/", "s3:https://id:hunter2@host/bucket", "s3:https://host/bucket?x=y",
		"sftp:me@-host:/srv", "sftp:-v@host:/srv", "sftp://me@-host//srv", "sftp:me@host -v:/srv", "sftp:host:/srv",
		"sftp:me@host", "sftp:me@host:~/x", "sftp://me:hunter2@host//srv", "sftp:me:hunter2@host:/srv",
		"rest:https://me:hunter2@host/", "rest:https://me:hunter2/@host/", "rest:http+unix:///socket:/", "rest:host",
	} {
		err := ValidateTarget(target)
		if err == nil || strings.Contains(err.Error()+Redact(target), "hunter2") {
			t.Errorf("%q: error %v, redacted as %q", target, err, Redact(target))
		}
	}
}

func TestJoinNeverChanges(t *testing.T) {
	for target, want := range map[string]string{
		"/srv/":                "/srv/prod/shop/data",
		"s3:host/bucket":       "s3:host/bucket/prod/shop/data",
		"rest:https://host/me": "rest:https://host/me/prod_shop_data",
	} {
		if got := Join(target, "prod/shop/data"); got != want {
			t.Errorf("Join(%s) = %s, want %s", target, got, want)
		}
	}
}

func TestOpenRefusesUnknownAndMissingCredentials(t *testing.T) {
	for want, cfg := range map[string]Config{
		"RESTIC_PASSWORD_COMMAND": {Target: "/srv", Credentials: map[string][]byte{"RESTIC_PASSWORD_COMMAND": nil}},
		keyS3ID:                   {Target: "s3:http://127.0.0.1/b", Credentials: map[string][]byte{keyS3ID: {'\n'}}},
		keyKnownHosts:             {Target: "sftp:me@127.0.0.1:/srv", Credentials: map[string][]byte{keySSH: {'k'}}},
		keyCA:                     {Target: "rest:https://127.0.0.1", Credentials: map[string][]byte{keyCA: {'x'}}},
	} {
		cfg.Path, cfg.Password = "a/b/c", redact.NewSecret("password")
		if _, err := Open(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want one about %s", err, want)
		}
	}
}

func TestBucketInPlaceOfTheS3HostIsDetected(t *testing.T) {
	for location, isBucket := range map[string]bool{
		"s3://vault/prod": true,
		"s3:vault/prod":   true,
		"s3:https://vault.s3.eu-west-1.amazonaws.com/prod": true,
		"s3:vault.s3.amazonaws.com/prod":                   true,
		"s3:https://s3.eu-west-1.amazonaws.com/vault":      false,
		"s3:s3.amazonaws.com/vault":                        false,
		"s3:https://minio/vault":                           false,
		"s3:http://minio/vault":                            false,
		"s3:minio:9000/vault":                              false,
		"s3://ada:password@minio/vault":                    false, // the error would repeat the password
		"/vault/prod":                                      false,
	} {
		if err := CheckS3Host(location); (err != nil) != isBucket {
			t.Errorf("%s: %v", location, err)
		}
	}
}
