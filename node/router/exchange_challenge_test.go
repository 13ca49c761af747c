package router

import "testing"

func TestChallengeOfAnIssuerAppliesOnlyToItsHost(t *testing.T) {
	table := &routingTable{challenges: map[string]string{"a.example.com/token": "response"}}
	for request, want := range map[[2]string]string{
		{"a.example.com", "token"}:               "response",
		{"b.example.com", "token"}:               "",
		{"b.example.com", "a.example.com/token"}: "",
	} {
		if got := table.challengeResponse(request[0], challengePath+request[1]); got != want {
			t.Errorf("%q: got %q, want %q", request, got, want)
		}
	}
}
