package forgetest

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/mainstay-cluster/mainstay/forge"
)

// Job is one run of a job in the workflow "CI". State is the forge's own word.
type Job struct{ Commit, Name, State string }

// RunJob adds a run of a job. It replaces earlier ones, as the forge would.
func (s *Site) RunJob(job Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Repository.Kind != forge.GitLab { // which lists those of all pipelines
		s.jobs = slices.DeleteFunc(s.jobs, func(j Job) bool { return j.Commit == job.Commit && j.Name == job.Name })
	}
	s.jobs = append(s.jobs, job)
}

func (s *Site) jobsOf(commit string, describe func(id int, j Job) object) (values []object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, j := range s.jobs {
		if j.Commit == commit {
			values = append(values, describe(id, j))
		}
	}
	return values
}

// githubCI gives each job a workflow of its own. The token is a fine-grained one.
func (s *Site) githubCI(mux *http.ServeMux, repo string) {
	run := func(id int, j Job) object {
		o := object{"id": id, "workflow_id": id, "name": "CI", "status": j.State}
		o["html_url"] = s.Repository.URL + "/actions/runs/1"
		if j.State != "in_progress" {
			o["status"], o["conclusion"] = "completed", j.State
		}
		return o
	}
	mux.HandleFunc("GET "+repo+"/commits/{commit}/status", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, object{"state": "pending", "statuses": []object{}})
	})
	mux.HandleFunc("GET "+repo+"/commits/{commit}/check-runs", func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusForbidden, "Resource not accessible by personal access token")
	})
	mux.HandleFunc("GET "+repo+"/actions/runs", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusOK, object{"workflow_runs": pageOf(w, r, s.jobsOf(r.FormValue("head_sha"), run))})
	})
	mux.HandleFunc("GET "+repo+"/actions/runs/{id}/jobs", func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.PathValue("id"))
		s.mu.Lock()
		defer s.mu.Unlock()
		job := run(id, s.jobs[id])
		job["name"] = s.jobs[id].Name
		writeJSON(w, http.StatusOK, object{"jobs": []object{job}})
	})
}

// serveGiteaStatuses lists the newest status of each context, including the cluster's own, as Gitea 1.26 does.
func (s *Site) serveGiteaStatuses(w http.ResponseWriter, r *http.Request) {
	const pageSize = 30 // an administrator may lower it
	all := s.jobsOf(r.PathValue("commit"), func(_ int, j Job) object {
		const link = "/ops/deploy/actions/runs/1"
		return object{"context": "CI / " + j.Name + " (push)", "status": j.State, "target_url": link}
	})
	for _, c := range s.Checks() {
		if c.Commit == r.PathValue("commit") {
			all = slices.DeleteFunc(all, func(o object) bool { return o["context"] == c.Name })
			posted := object{"context": c.Name, "status": c.State, "description": c.Title, "target_url": c.Link}
			all = append(all, posted)
		}
	}
	page, _ := strconv.Atoi(r.FormValue("page"))
	var listed []object // an empty list is null
	listed = append(listed, all[min((page-1)*pageSize, len(all)):min(page*pageSize, len(all))]...)
	writeJSON(w, http.StatusOK, object{"state": giteaState(all), "total_count": len(listed), "statuses": listed})
}

// giteaState combines statuses. So the cluster's own rejection keeps it at "failure" after a rerun has passed.
func giteaState(statuses []object) string {
	for _, state := range []string{"failure", "pending", "success"} {
		if slices.ContainsFunc(statuses, func(o object) bool { return o["status"] == state }) {
			return state
		}
	}
	return "pending"
}

func (s *Site) serveGitLabStatuses(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, http.StatusOK, pageOf(w, r, s.jobsOf(r.PathValue("commit"), func(id int, j Job) object {
		return object{"id": id, "name": j.Name, "status": j.State, "target_url": nil}
	})))
}
