package admin

import (
	"context"
	"net/http"
	"regexp"
	"strconv"
	"unicode/utf8"
)

// loginName matches the names that may appear in the audit log as they are, up to maxLoginName characters. With the
// length in the pattern, compiling it would cost every process 7 ms and 2 MB.
var loginName = regexp.MustCompile(`^[\pL\pN._@\\$-]+$`)

const maxLoginName = 64

// createSessionToken returns a token for exec and port-forward. Its client is in package cli, and may be of
// another version.
func (s *Server) createSessionToken(r *http.Request) (any, error) {
	return s.LocalTokens.Issue(localAdminName(r.Context(), s.ID, r.URL.Query().Get("sudoUser")))
}

// localAdminName returns the user name for the socket's peer. No other user can have its prefix. The kernel vouches for
// the uid, but sudoUser is only what the peer says.
func localAdminName(ctx context.Context, server, sudoUser string) string {
	user := "root"
	if uid := ctx.Value(peerKey{}).(uint32); uid != 0 {
		user = "uid-" + strconv.FormatUint(uint64(uid), 10)
	}
	name := "mainstay:" + user + "@" + server
	switch {
	case sudoUser == "":
		return name
	case !loginName.MatchString(sudoUser) || utf8.RuneCountInString(sudoUser) > maxLoginName:
		sudoUser = "?"
	}
	return name + " (sudo: " + sudoUser + ")"
}
