package server

import (
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/previews"
	"github.com/mainstay-cluster/mainstay/forge/review"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// whyNoPreviews returns "" if the server may run previews.
func (c Config) whyNoPreviews() string {
	switch {
	case !c.AllowPreviews:
		return "start the servers with --allow-previews"
	case c.ForgeToken == "":
		return "start the servers with --forge-token"
	}
	return ""
}

func (s *server) previewsConfig() previews.Config {
	git := s.cfg.Git
	git.PollNow = s.previewTrigger
	return previews.Config{
		IsAllowed: s.cfg.whyNoPreviews() == "",
		Git:       git,
		Loader:    s.cfg.newLoader(),
		Forge:     func(submodule string) (forge.Forge, error) { return s.runner.OpenForge(submodule) },
		OnChange:  func() { wakeup.Send(s.pullRequestTrigger) },
		Log:       s.log,

		WithoutPreview: review.WithoutPreview,
	}
}
