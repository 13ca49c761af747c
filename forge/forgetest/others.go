package forgetest

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type object = map[string]any

type build struct{ Key, State, URL, Name, Description string }

// build sets a check as both Bitbuckets do. They require a short key and a link.
func (s *Site) build(w http.ResponseWriter, r *http.Request, states ...string) {
	b := read[build](r)
	if b.Key == "" || len(b.Key) > 40 || b.URL == "" || !slices.Contains(states, b.State) || len(b.Description) > 260 {
		refuse(w, http.StatusBadRequest, "key: Ensure this value has at most 40 characters")
		return
	}
	s.set(Check{r.PathValue("commit"), b.Name, b.State, b.Description, b.URL})
	write(w, http.StatusCreated, struct{}{})
}

// bitbucketQuery is the filter that the Site understands.
var bitbucketQuery = regexp.MustCompile(
	`^state = "OPEN" AND destination.branch.name = "([^"]+)" AND source.repository.full_name = "ops/deploy"$`)

func (s *Site) bitbucket(mux *http.ServeMux) {
	type note struct{ Content struct{ Raw string } }
	const repo = "/2.0/repositories/ops/deploy"
	const notes = repo + "/pullrequests/{pull}/comments"
	mux.HandleFunc("GET "+repo+"/pullrequests", func(w http.ResponseWriter, r *http.Request) {
		at, _ := strconv.Atoi(r.FormValue("page"))
		size, _ := strconv.Atoi(r.FormValue("pagelen"))
		wanted := bitbucketQuery.FindStringSubmatch(r.FormValue("q"))
		if wanted == nil || size > 50 || at < 1 {
			refuse(w, http.StatusBadRequest, "Invalid pagelen")
			return
		}
		all := slices.DeleteFunc(s.open(wanted[1]), func(p Pull) bool { return p.Fork })
		from, to := min((at-1)*size, len(all)), min(at*size, len(all))
		values := []object{}
		for _, p := range all[from:to] {
			values = append(values, object{"id": p.Number, "source": object{"branch": object{"name": p.Branch}}})
		}
		answer := object{"values": values}
		if to < len(all) {
			answer["next"] = "https://elsewhere.example.com/?page=2"
		}
		write(w, http.StatusOK, answer)
	})
	mux.HandleFunc("GET "+notes, func(w http.ResponseWriter, r *http.Request) {
		r.Form = r.URL.Query()
		r.Form.Set("per_page", r.Form.Get("pagelen"))
		values := []object{}
		for _, n := range s.page(w, r, r.PathValue("pull")) {
			values = append(values, object{"id": n.ID, "content": object{"raw": n.Text}, "deleted": false})
		}
		answer := object{"values": values}
		if w.Header().Get("Link") != "" {
			answer["next"] = "https://elsewhere.example.com/?page=2"
		}
		w.Header().Del("Link")
		write(w, http.StatusOK, answer)
	})
	mux.HandleFunc("POST "+notes, func(w http.ResponseWriter, r *http.Request) {
		pull, _ := strconv.Atoi(r.PathValue("pull"))
		write(w, http.StatusCreated, object{"id": s.Add(pull, read[note](r).Content.Raw).ID})
	})
	mux.HandleFunc("PUT "+notes+"/{id}", func(w http.ResponseWriter, r *http.Request) {
		s.answerChange(w, r, read[note](r).Content.Raw)
	})
	mux.HandleFunc("POST "+repo+"/commit/{commit}/statuses/build", func(w http.ResponseWriter, r *http.Request) {
		s.build(w, r, "SUCCESSFUL", "FAILED", "INPROGRESS", "STOPPED")
	})
}

// bitbucketServer lists activities, newest first. It changes a comment only if the request has its current version.
func (s *Site) bitbucketServer(mux *http.ServeMux) {
	type note struct {
		Text    string
		Version int
	}
	const repo = "/rest/api/latest/projects/ops/repos/deploy"
	const pull = repo + "/pull-requests/{pull}"
	mux.HandleFunc("GET "+pull+"/activities", func(w http.ResponseWriter, r *http.Request) {
		number, _ := strconv.Atoi(r.PathValue("pull"))
		start, _ := strconv.Atoi(r.FormValue("start"))
		limit, _ := strconv.Atoi(r.FormValue("limit"))
		values := []object{{"action": "APPROVED"}}
		for _, n := range slices.Backward(s.Notes(number)) {
			shown := object{"id": n.ID, "version": n.Version, "text": n.Text}
			values = append(values, object{"action": "COMMENTED", "commentAction": "ADDED", "comment": shown})
		}
		end := min(start+limit, len(values))
		write(w, http.StatusOK, object{"values": values[min(start, end):end], "isLastPage": end == len(values)})
	})
	mux.HandleFunc("POST "+pull+"/comments", func(w http.ResponseWriter, r *http.Request) {
		number, _ := strconv.Atoi(r.PathValue("pull"))
		write(w, http.StatusCreated, object{"id": s.Add(number, read[note](r).Text).ID})
	})
	mux.HandleFunc("PUT "+pull+"/comments/{id}", func(w http.ResponseWriter, r *http.Request) {
		change := read[note](r)
		number, _ := strconv.Atoi(r.PathValue("pull"))
		for _, n := range s.Notes(number) {
			if strconv.Itoa(n.ID) == r.PathValue("id") && n.Version != change.Version {
				refuse(w, http.StatusConflict, "the comment has been changed since")
				return
			}
		}
		s.answerChange(w, r, change.Text)
	})
	mux.HandleFunc("POST "+repo+"/commits/{commit}/builds", func(w http.ResponseWriter, r *http.Request) {
		s.build(w, r, "SUCCESSFUL", "FAILED", "INPROGRESS", "CANCELLED", "UNKNOWN")
	})
}

// azure registers the routes of Azure DevOps. Each comment has its own thread.
func (s *Site) azure(mux *http.ServeMux) {
	type thread struct{ Comments []struct{ Content string } }
	type check struct {
		State, Description, TargetURL string
		Context                       struct{ Name string }
	}
	const repo = "/acme/ops/_apis/git/repositories/deploy"
	const threads = repo + "/pullRequests/{pull}/threads"
	mux.HandleFunc("GET "+repo+"/pullrequests", func(w http.ResponseWriter, r *http.Request) {
		top, _ := strconv.Atoi(r.FormValue("$top"))
		skip, _ := strconv.Atoi(r.FormValue("$skip"))
		into := strings.TrimPrefix(r.FormValue("searchCriteria.targetRefName"), "refs/heads/")
		all := s.open(into)
		value := []object{}
		for _, p := range all[min(skip, len(all)):min(skip+top, len(all))] {
			shown := object{"pullRequestId": p.Number, "sourceRefName": "refs/heads/" + p.Branch}
			if p.Fork {
				shown["forkSource"] = object{"name": "refs/heads/" + p.Branch}
			}
			value = append(value, shown)
		}
		write(w, http.StatusOK, object{"value": value, "count": len(value)})
	})
	mux.HandleFunc("GET "+threads, func(w http.ResponseWriter, r *http.Request) {
		pull, _ := strconv.Atoi(r.PathValue("pull"))
		value := []object{}
		for _, n := range s.Notes(pull) {
			value = append(value, object{"id": n.ID, "comments": []object{{"id": 1, "content": n.Text}}})
		}
		write(w, http.StatusOK, object{"value": value, "count": len(value)})
	})
	mux.HandleFunc("POST "+threads, func(w http.ResponseWriter, r *http.Request) {
		pull, _ := strconv.Atoi(r.PathValue("pull"))
		write(w, http.StatusOK, object{"id": s.Add(pull, read[thread](r).Comments[0].Content).ID})
	})
	mux.HandleFunc("PATCH "+threads+"/{id}/comments/1", func(w http.ResponseWriter, r *http.Request) {
		s.answerChange(w, r, read[struct{ Content string }](r).Content)
	})
	mux.HandleFunc("POST "+repo+"/commits/{commit}/statuses", func(w http.ResponseWriter, r *http.Request) {
		c := read[check](r)
		states := []string{"pending", "succeeded", "failed", "error", "notApplicable"}
		if !slices.Contains(states, c.State) || c.Context.Name == "" || r.FormValue("api-version") == "" {
			refuse(w, http.StatusBadRequest, "The status context is missing")
			return
		}
		s.set(Check{r.PathValue("commit"), c.Context.Name, c.State, c.Description, c.TargetURL})
		write(w, http.StatusOK, struct{}{})
	})
}
