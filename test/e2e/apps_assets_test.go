//go:build integration

package e2e

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

// This file has the days of the applications whose pages name assets with fingerprints.

// stack is what differs between those days.
type stack struct {
	app        string
	images     []string // see buildStandIns
	advice     []string // parts of what init says about the template, once that has a host name
	view       string
	stylesheet string
	migration  func(name, statement string) (file, text string)
	// These are bad commits.
	brokenBuild, crash, unhealthy, brokenPages appEdit
	server                                     string // the service that those break
}

var laravel = stack{
	app:    "laravel",
	images: []string{"php:8.2-fpm", "mariadb:10.11", "nginx:1.22"},
	advice: []string{
		"nginx stops first because it publishes a port", "app stops first because it writes to volume storage",
		"docker/entrypoint.sh:4 seems to run migrations", "compose.yaml:6 keeps Laravel's compiled views",
	},
	view:       "resources/views/home.blade.php",
	stylesheet: "resources/css/app.css",
	migration: func(name, statement string) (file, text string) {
		return "database/migrations/2024_02_01_000000_" + name + ".php", `<?php
return new class extends Illuminate\Database\Migrations\Migration {
    public function up() { Illuminate\Support\Facades\DB::statement('` + statement + `'); }
};`
	},
	brokenBuild: appEdit{"Dockerfile", `CMD ["php-fpm"]`, "RUN false"},
	crash:       appEdit{"docker/php-fpm.conf", "max_children = 10", "max_children = many"},
	unhealthy:   appEdit{"docker/php-fpm.conf", "listen = 9000", "listen = 9001"},
	brokenPages: appEdit{"public/index.php", "$request = ", "missing();\n$request = "},
	server:      "app",
}

var rails = stack{
	app:    "rails",
	images: []string{"postgres:15", "redis:7"},
	advice: []string{
		"web stops first because it publishes a port", "web stops first because it writes to volume storage",
		"bin/docker-entrypoint:2 seems to run migrations",
	},
	view:       "app/views/notes/home.html.erb",
	stylesheet: "app/assets/stylesheets/application.css",
	migration: func(name, statement string) (file, text string) {
		version := map[string]string{"tag": "20240201000000", "broken": "20240301000000"}[name]
		class := strings.ToUpper(name[:1]) + name[1:]
		return "db/migrate/" + version + "_" + name + ".rb",
			"class " + class + " < ActiveRecord::Migration[6.1]\n  def up = execute('" + statement + "')\nend\n"
	},
	brokenBuild: appEdit{"Dockerfile", "USER rails:rails", "RUN false"},
	crash:       appEdit{"config/puma.rb", "threads 5, 5", "exit 7"},
	unhealthy:   appEdit{"app/controllers/health_controller.rb", "head :ok", "head :service_unavailable"},
	brokenPages: appEdit{"app/controllers/notes_controller.rb", "  def home", "  before_action :missing\n  def home"},
	server:      "web",
}

func TestAppsLaravelTeamsDay(t *testing.T) { laravel.liveDay(t, laravel.newTeam(t)) }
func TestAppsRailsTeamsDay(t *testing.T)   { rails.liveDay(t, rails.newTeam(t)) }

func TestAppsLaravelTeamsDayOnABusyHost(t *testing.T) { laravel.liveBusyDay(t) }
func TestAppsRailsTeamsDayOnABusyHost(t *testing.T)   { rails.liveBusyDay(t) }

// busyDayLimit ends the load even if the test's process is killed.
const busyDayLimit = time.Hour

// liveBusyDay slows down every other test on the machine, so it must not run in parallel with one.
func (s stack) liveBusyDay(t *testing.T) {
	m := s.newTeam(t)
	m.host.KeepBusy(t, busyDayLimit)
	s.liveDay(t, m)
}

func (s stack) newTeam(t *testing.T) *team {
	c := newCluster(t, nil)
	c.host.LaravelAndRailsImage(t, "frameworks:1")
	c.mustDocker(t, "tag", "frameworks:1", "ruby:3.1-slim")
	c.buildStandIns(t, s.images...)
	return newTeamOn(t, c, s.app)
}

func (s stack) liveDay(t *testing.T, m *team) {
	s.followInit(t, m)
	m.open(t, "orders")
	m.awaitText(t, "files/exports", "1\n") // the queue works
	s.pushGoodCommits(t, m)
	s.pushBadCommits(t, m)
	if s.app == "laravel" {
		m.awaitText(t, "files/digest", "digest sent") // so does the scheduler
	}
	m.visitors.checkOrders(t)
	if m.visitors.timedOut > 0 {
		t.Errorf("%d requests have timed out", m.visitors.timedOut)
	}
}

// followInit adds the host name and keeps the port, as a new user would, and then does what init and the manual say.
func (s stack) followInit(t *testing.T, m *team) {
	entrance := entrances[s.app]
	m.edit(t, entrance.file, entrance.old, entrance.old+"\n    "+entrance.replacement)
	advice := func() string { return strings.Join(strings.Fields(m.shell(t, "mainstay init")), " ") }
	before := advice()
	m.edit(t, entrance.file, "    "+entrance.old+"\n", "")
	m.apply(t, advisedEdits[s.app]...)
	after := advice()
	for _, part := range s.advice {
		if !strings.Contains(before, part) || strings.Contains(after, part) {
			t.Errorf("want %q only before the edits, got:\n%s\nand then:\n%s", part, before, after)
		}
	}
}

func (s stack) pushGoodCommits(t *testing.T, m *team) {
	m.edit(t, s.view, "v1", "v2")
	if plan := m.plan(t); strings.Contains(plan, "stops first because") {
		t.Errorf("the plan still has advice:\n%s", plan)
	}
	m.deploy(t, "code")
	m.awaitText(t, "", "v2")

	m.edit(t, s.stylesheet, "black", "teal")
	m.deploy(t, "a stylesheet")
	s.wantStylesheet(t, m, "teal")

	file, text := s.migration("tag", "alter table notes add column tag text")
	m.write(t, map[string]string{file: text})
	m.deploy(t, "a migration")

	m.setVariables(t, productionEnvFile, "example-first-key", "example-other-key")
	m.deploy(t, "a secret")
	m.awaitText(t, "", "keyc5dd")

	const task = "  report: {image: 'hello:1.0', x-mainstay: {schedule: '0 3 * * *'}}\n"
	m.edit(t, appCompose, "services:\n", "services:\n"+task)
	if plan := m.plan(t); strings.Contains(plan, "will be built") {
		t.Errorf("a new task builds an image:\n%s", plan)
	}
	m.deploy(t, "a task")

	m.pushTwice(t, s.server, s.view, "v2", "v3", "v4")
	m.git(t, "revert", "--no-commit", "HEAD")
	m.deploy(t, "a revert")
	m.awaitText(t, "", "v3")
}

// pushBadCommits changes the stylesheet with each, which no visitor may notice.
func (s stack) pushBadCommits(t *testing.T, m *team) {
	// A container that stays unhealthy fails its commit only at the deadline, which is ten minutes by default.
	m.edit(t, "mainstay.yaml", "spec:\n", "spec:\n  progressDeadline: 90s\n")
	m.deploy(t, "a shorter deadline")
	push := func(subject, cause string) {
		m.edit(t, s.stylesheet, "teal", "red")
		m.deployBroken(t, subject, cause)
		s.wantStylesheet(t, m, "teal")
	}
	for _, bad := range []struct {
		subject, cause string
		edit           appEdit
	}{
		{"a broken build", "Dockerfile:", s.brokenBuild},
		{"a crash", s.server, s.crash},
		{"a failing healthcheck", s.server, s.unhealthy},
	} {
		m.apply(t, bad.edit)
		push(bad.subject, bad.cause)
		m.wantNoFailedRequest(t, bad.subject)
	}
	file, text := s.migration("broken", "select * from missing")
	m.write(t, map[string]string{file: text})
	push("a failed migration", "migrate")
	m.wantNoFailedRequest(t, "a failed migration")

	m.apply(t, s.brokenPages)
	push("pages that get 500", s.server)
	if len(m.logRequests(t, "pages that get 500")) == 0 {
		t.Error("no visitor has seen the broken pages")
	}
}

func (s stack) wantStylesheet(t *testing.T, m *team, color string) {
	t.Helper()
	page, err := m.visitors.send(http.MethodGet, blogURL, "")
	check(t, err)
	assets := assetsOf(page)
	if len(assets) != 2 {
		t.Fatalf("want a stylesheet and a script in:\n%s", page)
	}
	stylesheet, err := m.visitors.send(http.MethodGet, blogURL+assets[0], "")
	check(t, err)
	check(t, findLine(stylesheet, color))
}
