package forgetest

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"unicode/utf8"
)

// page returns the page of comments that the request asks for, and adds a Link header if there are more.
func (s *Site) page(w http.ResponseWriter, r *http.Request, pull string) []Note {
	number, _ := strconv.Atoi(pull)
	all := s.Notes(number)
	size, _ := strconv.Atoi(r.FormValue("per_page"))
	at, _ := strconv.Atoi(r.FormValue("page"))
	from := min((at-1)*size, len(all))
	to := min(from+size, len(all))
	if to < len(all) {
		w.Header().Set("Link", fmt.Sprintf(`<https://elsewhere.example.com/?page=%d>; rel="next"`, at+1))
	}
	return all[from:to]
}

type hubNote struct {
	ID   int    `json:"id"`
	Body string `json:"body"`
}

type hubCheck struct {
	State, Context, Name, Description string
	Link                              string `json:"target_url"`
}

func hubNotes(notes []Note) []hubNote {
	all := []hubNote{}
	for _, n := range notes {
		all = append(all, hubNote{n.ID, n.Text})
	}
	return all
}

// github registers GitHub's routes, with its limits.
func (s *Site) github(mux *http.ServeMux) {
	s.hub(mux, "/repos/ops/deploy", 140, "pending", "success", "error", "failure")
}

// gitea registers Gitea's routes. Gitea accepts longer check descriptions than GitHub, and one more state.
func (s *Site) gitea(mux *http.ServeMux) {
	s.hub(mux, "/api/v1/repos/ops/deploy", 1<<20, "pending", "success", "error", "failure", "warning")
}

func (s *Site) hub(mux *http.ServeMux, repo string, title int, states ...string) {
	mux.HandleFunc("GET "+repo+"/issues/{pull}/comments", func(w http.ResponseWriter, r *http.Request) {
		write(w, http.StatusOK, hubNotes(s.page(w, r, r.PathValue("pull"))))
	})
	mux.HandleFunc("POST "+repo+"/issues/{pull}/comments", func(w http.ResponseWriter, r *http.Request) {
		body := read[hubNote](r).Body
		if n := utf8.RuneCountInString(body); n == 0 || n > 65536 {
			refuse(w, http.StatusUnprocessableEntity, "Body is too long (maximum is 65536 characters)")
			return
		}
		pull, _ := strconv.Atoi(r.PathValue("pull"))
		write(w, http.StatusCreated, hubNote{ID: s.Add(pull, body).ID})
	})
	mux.HandleFunc("PATCH "+repo+"/issues/comments/{id}", func(w http.ResponseWriter, r *http.Request) {
		s.answerChange(w, r, read[hubNote](r).Body)
	})
	mux.HandleFunc("POST "+repo+"/statuses/{commit}", func(w http.ResponseWriter, r *http.Request) {
		c := read[hubCheck](r)
		if !slices.Contains(states, c.State) || utf8.RuneCountInString(c.Description) > title {
			refuse(w, http.StatusUnprocessableEntity, "Validation Failed")
			return
		}
		s.set(Check{r.PathValue("commit"), c.Context, c.State, c.Description, c.Link})
		write(w, http.StatusCreated, struct{}{})
	})
}

func (s *Site) answerChange(w http.ResponseWriter, r *http.Request, text string) {
	if s.change(r.PathValue("id"), text) == nil {
		refuse(w, http.StatusNotFound, "Not Found")
		return
	}
	write(w, http.StatusOK, struct{}{})
}

func (s *Site) gitlab(mux *http.ServeMux) {
	const project = "/api/v4/projects/{project}"
	const notes = project + "/merge_requests/{pull}/notes"
	mux.HandleFunc("GET "+notes, func(w http.ResponseWriter, r *http.Request) {
		write(w, http.StatusOK, hubNotes(s.page(w, r, r.PathValue("pull"))))
	})
	mux.HandleFunc("POST "+notes, func(w http.ResponseWriter, r *http.Request) {
		pull, _ := strconv.Atoi(r.PathValue("pull"))
		write(w, http.StatusCreated, hubNote{ID: s.Add(pull, read[hubNote](r).Body).ID})
	})
	mux.HandleFunc("PUT "+notes+"/{id}", func(w http.ResponseWriter, r *http.Request) {
		s.answerChange(w, r, read[hubNote](r).Body)
	})
	mux.HandleFunc("POST "+project+"/statuses/{commit}", func(w http.ResponseWriter, r *http.Request) {
		c := read[hubCheck](r)
		states := []string{"pending", "running", "success", "failed", "canceled"}
		switch {
		case r.PathValue("project") != "acme/ops/deploy":
			refuse(w, http.StatusNotFound, "404 Project Not Found")
		case !slices.Contains(states, c.State) || utf8.RuneCountInString(c.Description) > 255:
			refuse(w, http.StatusBadRequest, "state does not have a valid value")
		case c.State == "pending" && s.isPending(r.PathValue("commit"), c.Name):
			refuse(w, http.StatusBadRequest, "Cannot transition status via :enqueue from :pending "+
				`(Reason(s): Status cannot transition via "enqueue")`)
		default:
			s.set(Check{r.PathValue("commit"), c.Name, c.State, c.Description, c.Link})
			write(w, http.StatusCreated, struct{}{})
		}
	})
}

// isPending reports whether a check's newest state is pending.
func (s *Site) isPending(commit, name string) (pending bool) {
	for _, c := range s.Checks() {
		if c.Commit == commit && c.Name == name {
			pending = c.State == "pending"
		}
	}
	return pending
}
