package restic

import (
	"slices"
	"strings"
	"testing"
)

// FuzzTarget checks that an accepted target has no password, and nothing that ssh would take for an option.
func FuzzTarget(f *testing.F) {
	f.Add("/mnt/backups")
	f.Add("s3:https://s3.example.com:9000/bucket/prefix")
	f.Add("sftp://backup@[2001:db8::1]:22//srv")
	f.Add("sftp:backup@nas:/srv")
	f.Add("rest:https://user:password@example.com/")
	f.Fuzz(func(t *testing.T, location string) {
		_, _ = Redact(location), CheckS3Host(location)
		u, err := TargetURL(location)
		if err != nil {
			return
		}
		_, hasPassword := u.User.Password()
		if hasPassword || strings.HasPrefix(u.Host, "-") || strings.HasPrefix(u.User.Username(), "-") {
			t.Errorf("the target is %#v", u)
		}
		below, err := TargetURL(Join(location, "shop/data"))
		if err == nil && below.Host != u.Host {
			t.Errorf("the repository is on %q, but the target on %q", below.Host, u.Host)
		}
	})
}

// FuzzTags checks that the tags of a snapshot do not change when they are read and written again.
func FuzzTags(f *testing.F) {
	f.Add("backup,store=a,history=b,sequence=7,root=0:0:755,since=2030-01-31T12:00:00.5Z")
	f.Add("wal,store=a,wal-lsn=16777256,warning=a%2Cb")
	f.Fuzz(func(t *testing.T, text string) {
		s := record{Tags: strings.Split(text, ",")}.snapshot()
		if year := s.Since.UTC().Year(); year < 0 || year > 9999 { // RFC 3339 has no other years
			return
		}
		again := record{Tags: strings.Split(strings.Join(s.tags(), ","), ",")}.snapshot()
		if !slices.Equal(again.tags(), s.tags()) {
			t.Errorf("the tags %q become %q", s.tags(), again.tags())
		}
	})
}

// FuzzErrorOutput checks that the reason of a failure stays short, whatever restic prints.
func FuzzErrorOutput(f *testing.F) {
	f.Add("Load(<key/1>) returned error, retrying after 21s: timeout\nFatal: there were 2 errors")
	f.Add(`{"message_type": "exit_error", "message": "Fatal: repository is already locked"}`)
	f.Fuzz(func(t *testing.T, text string) {
		output := errorOutput{abort: func(error) {}}
		for line := range strings.SplitSeq(text, "\n") {
			output.add([]byte(line))
		}
		if reason := shorten(output.reason()); len(reason) > maxReason+len(" ... ") {
			t.Errorf("the reason has %d bytes", len(reason))
		}
	})
}
