package review_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mainstay-cluster/mainstay/forge"
)

func TestP13ReviewFollowsEditsOfTheDescription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const line = "Delete-Volume: default/data"
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		defer s.startAndPoll()()
		commit := s.pushPull("refs/pull/7/head", "web.yaml", web("web:2"))
		s.awaitPolls()
		for _, edit := range []struct {
			title, description string
			state              forge.State
			want               string
		}{
			{"", "Later:\n```\n" + line + "\n```", forge.Success, line + "` in the description is not a trailer"},
			{"", "Later:\r\n\r\n" + line, forge.Failure, line + "` in the description is a trailer"},
			{line, "", forge.Failure, line + "` in the title is a trailer"},
			{"", "Delete-Objects: 3", forge.Success, "`Delete-Objects: 3` in the description"},
			{"Update", "Nothing special.", forge.Success, "✅ 3 Pods restart"},
		} {
			pull := forge.Pull{Number: 7, Target: "main"}
			pull.Title, pull.Description = edit.title, edit.description
			s.forge.Open(pull)
			s.awaitPolls()
			comment, got := s.forge.Recorded().Comments[7], s.statusOf(commit).State
			if got != edit.state || !strings.Contains(comment, edit.want) {
				t.Errorf("%+v: the check is %s, and the comment:\n%s", edit, got, comment)
			}
		}
		if comment := s.forge.Recorded().Comments[7]; strings.Contains(comment, "trailer") {
			t.Errorf("the warning outlives its line:\n%s", comment)
		}
	})
}

func TestP13ReviewWarnsOfTrailersInItsOwnCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		commitTrailer := func(claim string) string {
			s.git("commit", "-q", "--allow-empty", "-m", "Tidy up", "-m", "Delete-Volume: default/"+claim)
			return s.git("rev-parse", "HEAD")
		}
		commitTrailer("main-before")
		s.git("switch", "-q", "-c", "topic")
		earlier := commitTrailer("data")
		s.git("switch", "-q", "main")
		commitTrailer("main-after")
		s.git("switch", "-q", "topic")
		s.git("merge", "-q", "--no-edit", "main")
		commitTrailer("repeated")
		head := commitTrailer("repeated")
		s.git("update-ref", "refs/pull/7/head", head)
		s.git("switch", "-q", "main")
		s.commit()
		s.activate()
		s.forge.Open(forge.Pull{Number: 7, Target: "main"})
		defer s.startAndPoll()()

		comment := s.forge.Recorded().Comments[7]
		want := "`Delete-Volume: default/data` in commit " + earlier[:12] + " is a trailer"
		if !strings.Contains(comment, want) || strings.Count(comment, "Delete-Volume") != 1 {
			t.Errorf("want only %q in the comment:\n%s", want, comment)
		}
		if got := s.statusOf(head); got.State != forge.Failure {
			t.Errorf("the check is %+v, want a failure", got)
		}
	})
}
