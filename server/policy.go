package server

import (
	"context"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/server/dryrun"
)

// readMinimum reads the server's minimum policy.
func (c *Config) readMinimum(ctx context.Context) error {
	minimum, notes, err := c.Minimum.Read(ctx)
	for _, note := range notes {
		c.Log.Info("note on --policies", "note", note.Text())
	}
	c.minimum = minimum
	return err
}

// admitDebug implements agentproxy.AdmitFunc.
func (s *server) admitDebug(
	ctx context.Context, caller auth.Identity, pod *corev1.Pod, c corev1.EphemeralContainer,
) (denials, warnings []string, err error) {
	user := authenticationv1.UserInfo{Username: caller.Name, Groups: caller.Groups}
	view, checker := s.store.View(), s.cfg.newLoader().Policies()
	checker.Recorded = dryrun.Recorded(view)
	findings, err := checker.CheckDebug(ctx, view, pod, c, user)
	for _, f := range findings {
		text := strings.TrimPrefix(f.Field+": "+f.Message, ": ")
		if f.IsNote {
			warnings = append(warnings, text)
		} else {
			denials = append(denials, text)
		}
	}
	return denials, warnings, err
}
