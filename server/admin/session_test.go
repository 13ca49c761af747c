package admin

import (
	"context"
	"strings"
	"testing"
)

func TestLocalAdminNameSaysWhoAndWhere(t *testing.T) {
	for _, tc := range []struct {
		uid            uint32
		sudoUser, want string
	}{
		{0, "", "mainstay:root@s1"},
		{0, "ada", "mainstay:root@s1 (sudo: ada)"},
		{0, "ada)\n", "mainstay:root@s1 (sudo: ?)"},
		{0, strings.Repeat("é", 64), "mainstay:root@s1 (sudo: " + strings.Repeat("é", 64) + ")"},
		{0, strings.Repeat("a", 65), "mainstay:root@s1 (sudo: ?)"},
		{1000, "", "mainstay:uid-1000@s1"},
	} {
		if got := localAdminName(context.WithValue(t.Context(), peerKey{}, tc.uid), "s1", tc.sudoUser); got != tc.want {
			t.Errorf("name = %q, want %q", got, tc.want)
		}
	}
}
