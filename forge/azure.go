package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/forge/rest"
)

// azureVersion is the oldest API version that has every call used here. It shipped with Azure DevOps Server 2020.
const azureVersion = "api-version=6.0"

// azure is the driver for Azure DevOps, which groups comments into threads.
type azure struct{ *apiClient }

// newAzure finds the repository in an address such as https://dev.azure.com/acme/ops/_git/deploy, where acme is the
// organisation and ops the project. Azure omits the project if the project has the same name as the repository.
func newAzure(c *apiClient, host string, parts []string) (driver, error) {
	i := slices.Index(parts, "_git")
	if i < 0 || len(parts) < i+2 {
		return nil, errors.New("expected a URL such as https://dev.azure.com/acme/ops/_git/deploy")
	}
	name, prefix := parts[i+1], slices.Clone(parts[:i])
	orgSegments := 1 // the organisation or, on a self-hosted server, the collection
	if strings.HasSuffix(host, ".visualstudio.com") {
		orgSegments = 0 // the host names the organisation
	}
	if len(prefix) == orgSegments {
		prefix = append(prefix, name)
	}
	c.apiURL = host + joinEscaped(prefix...) + "/_apis/git/repositories" + joinEscaped(name)
	c.useBasicAuth = true
	return &azure{c}, nil
}

// azurePageSize is the page size for listing pull requests.
const azurePageSize = 100

func (a *azure) listPulls(ctx context.Context, page int) (found []Pull, more bool, err error) {
	var result struct {
		Value []struct {
			PullRequestID int
			SourceRefName string
			TargetRefName string
			ForkSource    any
			Title         string
			Description   string
		}
	}
	query := url.Values{
		"searchCriteria.status": {"active"},
		"$top":                  {strconv.Itoa(azurePageSize)},
		"$skip":                 {strconv.Itoa((page - 1) * azurePageSize)},
	}
	address := a.apiURL + "/pullrequests?" + azureVersion + "&" + query.Encode()
	_, err = a.call(ctx, http.MethodGet, address, nil, &result)
	for _, p := range result.Value {
		pull := Pull{
			Number:      p.PullRequestID,
			Target:      branchName(p.TargetRefName),
			Title:       p.Title,
			Description: p.Description,
		}
		if p.ForkSource == nil {
			pull.Branch = branchName(p.SourceRefName)
		}
		if err := a.completeDescription(ctx, &pull); err != nil {
			return nil, false, err
		}
		found = append(found, pull)
	}
	return found, len(result.Value) == azurePageSize, err
}

// azureListedDescription is how many characters of each description a list of pull requests has.
const azureListedDescription = 400

// completeDescription fetches the description of a listed pull request, if the list may have truncated it.
func (a *azure) completeDescription(ctx context.Context, pull *Pull) error {
	if len(pull.Description) < azureListedDescription {
		return nil
	}
	var result struct{ Description string }
	address := fmt.Sprintf("%s/pullrequests/%d?%s", a.apiURL, pull.Number, azureVersion)
	_, err := a.call(ctx, http.MethodGet, address, nil, &result)
	pull.Description = result.Description
	return err
}

func branchName(ref string) string { return strings.TrimPrefix(ref, "refs/heads/") }

func (a *azure) threadsURL(pull int) string {
	return fmt.Sprintf("%s/pullRequests/%d/threads", a.apiURL, pull)
}

func (a *azure) listComments(ctx context.Context, pull, _ int) (found []comment, more bool, err error) {
	var result struct {
		Value []struct {
			ID       int64
			Comments []struct {
				ID        int64
				Content   string
				IsDeleted bool
			}
		}
	}
	_, err = a.call(ctx, http.MethodGet, a.threadsURL(pull)+"?"+azureVersion, nil, &result)
	for _, thread := range result.Value {
		if len(thread.Comments) > 0 && !thread.Comments[0].IsDeleted {
			first := thread.Comments[0]
			found = append(found, comment{ID: first.ID, Body: first.Content, thread: thread.ID})
		}
	}
	return found, false, err
}

// createComment starts a thread without a status, because an active thread would have to be resolved before the merge.
func (a *azure) createComment(ctx context.Context, pull int, text string) (comment, error) {
	var created struct{ ID int64 }
	body := map[string]any{"comments": []map[string]any{{
		"parentCommentId": 0,
		"commentType":     "text",
		"content":         text,
	}}}
	_, err := a.call(ctx, http.MethodPost, a.threadsURL(pull)+"?"+azureVersion, body, &created)
	return comment{thread: created.ID}, err
}

func (a *azure) editComment(ctx context.Context, pull int, old comment, text string) error {
	url := fmt.Sprintf("%s/%d/comments/%d?%s", a.threadsURL(pull), old.thread, old.ID, azureVersion)
	_, err := a.call(ctx, http.MethodPatch, url, map[string]string{"content": text}, nil)
	return err
}

var azureStates = map[State]string{
	Pending: "pending",
	Success: "succeeded",
	Failure: "failed",
	Stopped: "notApplicable",
}

func (a *azure) setStatus(ctx context.Context, commit string, s Status) error {
	body := map[string]any{
		"state":       azureStates[s.State],
		"description": s.Title,
		"context":     map[string]string{"name": s.Context},
	}
	if s.Link != "" {
		body["targetUrl"] = s.Link
	}
	url := a.apiURL + "/commits/" + commit + "/statuses?" + azureVersion
	if _, err := a.call(ctx, http.MethodPost, url, body, nil); err != nil || s.Pull.Number == 0 {
		return err
	}
	// Branch policies see only the statuses of pull requests. A policy refers to a status as genre/name.
	pull := fmt.Sprintf("%s/pullRequests/%d", a.apiURL, s.Pull.Number)
	genre, name := path.Split(s.Context)
	body["context"] = map[string]string{"genre": strings.TrimSuffix(genre, "/"), "name": name}
	if s.State == Stopped {
		body["state"] = "error" // notApplicable would exempt the pull request from the policy
	}
	iteration, err := a.findIteration(ctx, pull, commit)
	if err != nil {
		return err
	}
	if iteration > 0 {
		body["iterationId"] = iteration
	}
	_, err = a.call(ctx, http.MethodPost, pull+"/statuses?"+azureVersion+"-preview.1", body, nil)
	return err
}

// findIteration returns the newest iteration of a pull request whose head is the given commit, or 0 if there is none. A
// policy can ignore the statuses of earlier iterations.
func (a *azure) findIteration(ctx context.Context, pull, commit string) (id int, err error) {
	var result struct {
		Value []struct {
			ID              int
			SourceRefCommit struct{ CommitID string }
		}
	}
	_, err = a.call(ctx, http.MethodGet, pull+"/iterations?"+azureVersion, nil, &result)
	var rejected *rest.RejectedError
	if errors.As(err, &rejected) && rejected.Status != http.StatusUnauthorized {
		return 0, nil // very large pull requests do not support iterations
	}
	for _, i := range result.Value {
		if i.SourceRefCommit.CommitID == commit {
			id = max(id, i.ID)
		}
	}
	return id, err
}
