package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const apiToken = "api-token"

// mock serves the part of https://docs.hetzner.cloud/reference/cloud that the provider uses, on loopback. It shares no
// type with the provider, so that a misspelled field fails a test.
type mock struct {
	url string

	mu      sync.Mutex // held during a request
	servers []mockServer
	lastID  int
	// before is called for each request, and returns true if it has responded. It may be nil.
	before func(http.ResponseWriter, *http.Request) bool
}

// mockServer has the documented fields of a request to create a server.
type mockServer struct {
	id int

	Name       string            `json:"name"`
	ServerType string            `json:"server_type"`
	Image      string            `json:"image"`
	Location   string            `json:"location"`
	Labels     map[string]string `json:"labels"`
	UserData   string            `json:"user_data"`
	SSHKeys    []string          `json:"ssh_keys"`
	Networks   []int64           `json:"networks"`
	Firewalls  []map[string]int  `json:"firewalls"`
}

type object = map[string]any

func (s mockServer) response() object {
	return object{"id": s.id, "name": s.Name, "labels": s.Labels, "created": "2016-01-30T23:50:00+00:00"}
}

func newMock(t *testing.T) *mock {
	m := &mock{}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/servers", m.list)
	mux.HandleFunc("POST /v1/servers", m.create)
	mux.HandleFunc("DELETE /v1/servers/{id}", m.delete)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if r.Header.Get("Authorization") != "Bearer "+apiToken {
			fail(w, http.StatusUnauthorized, "unauthorized", "unable to authenticate")
		} else if m.before == nil || !m.before(w, r) {
			mux.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	m.url = server.URL + "/v1"
	return m
}

func respond(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

func fail(w http.ResponseWriter, status int, code, message string) {
	respond(w, status, object{"error": object{"code": code, "message": message, "details": nil}})
}

func (m *mock) add(s mockServer) mockServer {
	m.lastID++
	s.id = m.lastID
	m.servers = append(m.servers, s)
	return s
}

func (m *mock) create(w http.ResponseWriter, r *http.Request) {
	const maxUserData = 32 << 10
	var s mockServer
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	switch err := decoder.Decode(&s); {
	case err != nil || r.Header.Get("Content-Type") != "application/json":
		fail(w, http.StatusBadRequest, "json_error", fmt.Sprint(err))
	case s.Name == "" || s.Image == "" || s.ServerType == "" || len(s.UserData) > maxUserData:
		fail(w, http.StatusUnprocessableEntity, "invalid_input", "invalid input")
	case slices.ContainsFunc(m.servers, func(other mockServer) bool { return other.Name == s.Name }):
		fail(w, http.StatusConflict, "uniqueness_error", "server name is already used")
	default:
		respond(w, http.StatusCreated, object{"server": m.add(s).response(), "action": object{"status": "running"}})
	}
}

func (m *mock) delete(w http.ResponseWriter, r *http.Request) {
	i := slices.IndexFunc(m.servers, func(s mockServer) bool { return strconv.Itoa(s.id) == r.PathValue("id") })
	if i < 0 {
		fail(w, http.StatusNotFound, "not_found", "server not found")
		return
	}
	m.servers = slices.Delete(m.servers, i, i+1)
	respond(w, http.StatusOK, object{"action": object{"status": "running"}})
}

func (m *mock) list(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	found := []object{}
	for _, s := range m.servers {
		if s.Name == cmp.Or(query.Get("name"), s.Name) && selects(query.Get("label_selector"), s.Labels) {
			found = append(found, s.response())
		}
	}
	if query.Get("sort") != "id:asc" { // no order is documented
		slices.Reverse(found)
	}
	page, _ := strconv.Atoi(cmp.Or(query.Get("page"), "1"))
	size, _ := strconv.Atoi(cmp.Or(query.Get("per_page"), "25"))
	size = min(size, 50)
	pagination := object{"page": page, "per_page": size, "next_page": nil, "last_page": nil}
	if last := (len(found) + size - 1) / size; page < last {
		pagination["next_page"], pagination["last_page"] = page+1, last
	}
	found = found[min((page-1)*size, len(found)):min(page*size, len(found))]
	respond(w, http.StatusOK, object{"servers": found, "meta": object{"pagination": pagination}})
}

// selects supports the expressions k and k==v, joined by commas.
func selects(selector string, labels map[string]string) bool {
	for _, expression := range strings.FieldsFunc(selector, func(r rune) bool { return r == ',' }) {
		key, want, hasValue := strings.Cut(expression, "==")
		if got, ok := labels[key]; !ok || hasValue && got != want {
			return false
		}
	}
	return true
}
