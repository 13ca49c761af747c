//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/health/quorum"
)

func TestServerList(t *testing.T) {
	var out strings.Builder
	if err := printServers(&out, []quorum.Member{
		{
			Name:      "s1",
			Address:   "10.0.0.1:7443",
			Role:      quorum.Voter,
			Leader:    true,
			Reachable: true,
			Version:   "1.1",
			Level:     2,
		},
		{Name: "s2", Address: "10.0.0.2:7443", Role: quorum.Voter, Version: "1.0", Level: 1},
		{Name: "s3", Address: "10.0.0.3:7443", Role: quorum.Pending},
	}); err != nil {
		t.Fatal(err)
	}
	table, advice, _ := strings.Cut(out.String(), "\n\n")
	if diff := cmp.Diff(`NAME   ADDRESS         ROLE      LEADER   REACHABLE   LAG   VERSION   LEVEL
s1     10.0.0.1:7443   Voter     yes      yes         0     1.1       2
s2     10.0.0.2:7443   Voter     no       no          -     1.0       1
s3     10.0.0.3:7443   Pending   no       no          -               -`, table); diff != "" {
		t.Error(diff)
	}
	if !strings.Contains(advice, "No quorum: 1 of 2 voters are reachable, 2 are required.") {
		t.Errorf("advice: %s", advice)
	}
}

func TestServerListShowsEncryption(t *testing.T) {
	var out strings.Builder
	printEncryption(&out, []quorum.Member{
		{Name: "s1", Reachable: true, EncryptedFor: []string{"age1old", "age1new"}},
		{Name: "s2", Reachable: true},
		{Name: "s3"},
	})
	if diff := cmp.Diff("\ns1: encrypted for age1old, age1new\ns2: not encrypted\n", out.String()); diff != "" {
		t.Error(diff)
	}
}
