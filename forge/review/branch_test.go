package review_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// holdingFiles returns the files of a cluster that holds a commit which empties maps.yaml.
func holdingFiles() map[string]string {
	return map[string]string{
		"mainstay.yaml": strings.Replace(settings, "spec: {", "spec: {holdDeletions: true, ", 1),
		"web.yaml":      web("web:1"),
		"maps.yaml":     configMaps("a", 12),
		"more.yaml":     configMaps("b", 12),
	}
}

func configMaps(prefix string, n int) (text string) {
	for i := range n {
		text += fmt.Sprintf("---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: %s%d}}\n", prefix, i)
	}
	return text
}

func TestPullRequestIsNotBlamedForTheBranch(t *testing.T) {
	const typo = "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, dtaa: {}}\n"
	for name, tc := range map[string]struct {
		branch, file, text string // the branch changes maps.yaml
		title, has, lacks  string
		canMerge           bool
	}{
		"held": {
			branch: "", file: "web.yaml", text: web("web:2"),
			title: "The branch is held; this change alone: 3 Pods restart",
			has:   "**`main` is held**", lacks: "ConfigMap",
		},
		"held, with more deletions": {
			branch: "", file: "more.yaml", text: configMaps("b", 11),
			title: "The branch is held; this change alone: 1 object is deleted, no Pod restarts",
			has:   "`it would delete 12 of", lacks: "Delete-Objects",
		},
		"held, and reverted": {
			branch: "", file: "maps.yaml", text: configMaps("a", 12),
			title: "Changes nothing", has: "**`main` is held**", lacks: "Delete-Objects", canMerge: true,
		},
		"rejected": {
			branch: fmt.Sprintf(typo, "theirs"), file: "web.yaml", text: web("web:2"),
			title: "The branch is rejected; this change adds no problem",
			has:   "default/theirs", lacks: "Problems to fix",
		},
		"rejected, with another problem": {
			branch: fmt.Sprintf(typo, "theirs"), file: "own.yaml", text: fmt.Sprintf(typo, "own"),
			title: "Would be rejected: 1 problem", has: "**Problems to fix**\n\n- `own.yaml:1", lacks: "2 problems",
		},
		"rolled back": {
			branch: configMaps("a", 13), file: "web.yaml", text: web("web:2"),
			title: "3 Pods restart (with the branch's pending changes)",
			has:   "without this change: 1 object changes", lacks: "held", canMerge: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newFixture(t, holdingFiles())
				s.write("maps.yaml", tc.branch)
				s.commit()
				commit := s.pushPull("refs/pull/1/head", tc.file, tc.text)
				defer s.startAndPoll()()
				if got := s.statusOf(commit); got.Title != tc.title || s.canMerge(commit) != tc.canMerge {
					t.Errorf("the check is %+v", got)
				}
				if got := s.comment(1); !strings.Contains(got, tc.has) || strings.Contains(got, tc.lacks) {
					t.Errorf("the comment:\n%s", got)
				}
			})
		})
	}
}

func TestCommentWarnsOfANewMajorVersionOfPostgreSQL(t *testing.T) {
	const volume = "        volumeMounts: [{name: data, mountPath: /data}]\n" +
		"      volumes: [{name: data, hostPath: {path: /srv/db}}]\n"
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("postgres:15") + volume})
		s.pushPull("refs/pull/1/head", "web.yaml", web("postgres:17")+volume)
		defer s.startAndPoll()()
		if !strings.Contains(s.comment(1), "goes from PostgreSQL 15 to 17") {
			t.Errorf("the comment:\n%s", s.comment(1))
		}
	})
}

func TestCommentOmitsTheNotesOfTheBranch(t *testing.T) {
	const service = "---\n{apiVersion: v1, kind: Service, metadata: {name: %s}, " +
		"spec: {selector: {app: %[1]s}, ports: [{port: 80}]}}\n"
	synctest.Test(t, func(t *testing.T) {
		old := fmt.Sprintf(service, "old")
		s := newFixture(t, map[string]string{"s.yaml": old, "web.yaml": web("web:1")})
		s.pushPull("refs/pull/1/head", "s.yaml", fmt.Sprintf(service, "new")+old)
		defer s.startAndPoll()()
		_, notes, _ := strings.Cut(s.comment(1), "<summary>1 note</summary>")
		if !strings.Contains(notes, "default/new") {
			t.Errorf("the comment:\n%s", s.comment(1))
		}
	})
}
