package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// azureVersion is the oldest API version that has every call used here. It shipped with Azure DevOps Server 2020.
const azureVersion = "api-version=6.0"

// azure is the driver for Azure DevOps, which groups comments into threads.
type azure struct {
	caller
	repo string // the URL of the repository in the API
	page string // its URL in a browser
}

// newAzure finds the repository in an address such as https://dev.azure.com/acme/ops/_git/deploy, where acme is the
// organisation and ops the project. Azure leaves the project out if it has the repository's name.
func newAzure(c caller, at Address) (driver, error) {
	host, parts, err := at.split()
	if err != nil {
		return nil, err
	}
	i := slices.Index(parts, "_git")
	if i < 0 || len(parts) < i+2 {
		return nil, errors.New("want an address such as https://dev.azure.com/acme/ops/_git/deploy")
	}
	name, above := parts[i+1], slices.Clone(parts[:i])
	withoutProject := 1 // the organisation or, on a self-hosted server, the collection
	if strings.HasSuffix(host, ".visualstudio.com") {
		withoutProject = 0 // the host names the organisation
	}
	if len(above) == withoutProject {
		above = append(above, name)
	}
	return &azure{
		caller: c,
		repo:   host + join(above...) + "/_apis/git/repositories" + join(name),
		page:   at.URL,
	}, nil
}

func (a *azure) traits() traits {
	return traits{
		comment: 150_000,
		title:   255,
		folds:   true,
		page:    a.page,
		link:    "/pullrequest/%d?discussionId=%d",
	}
}

// azurePage is the page size for listing pull requests.
const azurePage = 100

// pulls implements puller, because Azure DevOps keeps references only for merge results. It skips pull requests from
// forks, whose branches are not in this repository.
func (a *azure) pulls(ctx context.Context, into string, page int) (found []Pull, more bool, err error) {
	var answer struct {
		Value []struct {
			PullRequestID int
			SourceRefName string
			ForkSource    any
		}
	}
	query := url.Values{
		"searchCriteria.status":        {"active"},
		"searchCriteria.targetRefName": {"refs/heads/" + into},
		"$top":                         {strconv.Itoa(azurePage)},
		"$skip":                        {strconv.Itoa((page - 1) * azurePage)},
	}
	address := a.repo + "/pullrequests?" + azureVersion + "&" + query.Encode()
	_, err = a.call(ctx, http.MethodGet, address, nil, &answer)
	for _, p := range answer.Value {
		if branch, ok := strings.CutPrefix(p.SourceRefName, "refs/heads/"); ok && p.ForkSource == nil {
			found = append(found, Pull{Number: p.PullRequestID, Branch: branch})
		}
	}
	return found, len(answer.Value) == azurePage, err
}

func (a *azure) threads(pull int) string {
	return fmt.Sprintf("%s/pullRequests/%d/threads", a.repo, pull)
}

func (a *azure) comments(ctx context.Context, pull, _ int) (found []comment, more bool, err error) {
	var answer struct {
		Value []struct {
			ID       int64
			Comments []struct {
				ID        int64
				Content   string
				IsDeleted bool
			}
		}
	}
	_, err = a.call(ctx, http.MethodGet, a.threads(pull)+"?"+azureVersion, nil, &answer)
	for _, thread := range answer.Value {
		if len(thread.Comments) > 0 && !thread.Comments[0].IsDeleted {
			first := thread.Comments[0]
			found = append(found, comment{id: first.ID, thread: thread.ID, text: first.Content})
		}
	}
	return found, false, err
}

// create starts a thread without a status, because an active thread would have to be resolved before the merge.
func (a *azure) create(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	body := map[string]any{"comments": []map[string]any{{
		"parentCommentId": 0,
		"commentType":     "text",
		"content":         text,
	}}}
	_, err := a.call(ctx, http.MethodPost, a.threads(pull)+"?"+azureVersion, body, &created)
	return comment{thread: created.ID}, err
}

func (a *azure) edit(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/%d/comments/%d?%s", a.threads(pull), old.thread, old.id, azureVersion)
	_, err := a.call(ctx, http.MethodPatch, url, map[string]string{"content": text}, nil)
	return err
}

var azureStates = map[State]string{
	Pending: "pending",
	Success: "succeeded",
	Failure: "failed",
	Stopped: "notApplicable",
}

func (a *azure) status(ctx context.Context, commit string, s Status) error {
	body := map[string]any{
		"state":       azureStates[s.State],
		"description": s.Title,
		"context":     map[string]string{"name": s.Context},
	}
	if s.Link != "" {
		body["targetUrl"] = s.Link
	}
	url := a.repo + "/commits/" + commit + "/statuses?" + azureVersion
	_, err := a.call(ctx, http.MethodPost, url, body, nil)
	return err
}
