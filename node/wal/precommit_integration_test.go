//go:build integration

package wal

import (
	"errors"
	"os"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// earlyEffects has statements that PostgreSQL replays whether or not a commit record follows. They are the callers of
// XLogInsert in its source that change something outside a transaction's own rows: the resource managers Database,
// Tablespace, RelMap, Sequence, Storage and ReplicationOrigin, updates in place, and prepared transactions.
var earlyEffects = []struct {
	name, setUp, statement string
	query, want            string // the query runs in the database "other"
}{
	{
		name:      "DROP DATABASE",
		statement: "drop database other",
	},
	{
		name:      "DROP DATABASE WITH FORCE",
		statement: "drop database other with (force)",
	},
	{
		name:      "CREATE DATABASE",
		statement: "create database third",
		query:     "select count(*) from pg_database where datname = 'third'",
		want:      "0",
	},
	{
		name:      "CREATE TABLESPACE",
		statement: "create tablespace extra location :'spare'",
		query:     "select count(*) from pg_ls_dir('pg_tblspc')",
		want:      "0",
	},
	{
		name:      "setval",
		statement: `\c other \\ select setval('rows_id_seq', 1)`,
		query:     "select nextval('rows_id_seq') > 500",
		want:      "t",
	},
	{
		name:      "PREPARE TRANSACTION",
		statement: `\c other \\ begin; drop table rows; prepare transaction 'late'`,
		query:     "select count(*) from pg_prepared_xacts",
		want:      "0",
	},
	{
		name:      "ROLLBACK PREPARED",
		setUp:     "begin; create table pending (); prepare transaction 'early'",
		statement: "rollback prepared 'early'",
		query:     "select gid from pg_prepared_xacts",
		want:      "early",
	},
	{
		name: "a replication origin",
		setUp: "select pg_replication_origin_create('o'); select pg_replication_origin_advance('o', '0/5'); " +
			"create table later ()",
		statement: "select pg_replication_origin_advance('o', '0/9')",
		query:     "select remote_lsn from pg_replication_origin_status",
		want:      "0/5",
	},
	{
		name:      "VACUUM FULL of a mapped catalog",
		statement: `\c other \\ vacuum full pg_class`,
		query:     "select pg_relation_filenode('pg_class') = 'pg_class'::regclass::oid",
		want:      "t",
	},
	{
		name:      "TRUNCATE",
		statement: `\c other \\ truncate rows restart identity`,
	},
	{
		name:      "DELETE and VACUUM",
		statement: `\c other \\ delete from rows; vacuum rows`,
	},
	{
		name:      "DROP INDEX CONCURRENTLY",
		setUp:     `\c other \\ create index extra on rows (id)`,
		statement: `\c other \\ drop index concurrently extra`,
		query:     "select indisvalid from pg_index where indexrelid = 'extra'::regclass",
		want:      "t",
	},
}

func TestP13RestoreHasNothingFromAfterItsTime(t *testing.T) {
	for _, effect := range earlyEffects {
		t.Run(effect.name, func(t *testing.T) {
			t.Parallel()
			s := newEmptyServer(t)
			s.script("create database other")
			s.backUpFrozen()
			s.script(`\c other \\ create table rows (id serial); insert into rows select from generate_series(1, 500)`)
			s.script(effect.setUp)
			s.copyNow()
			limit := metav1.Now().Rfc3339Copy()
			s.script(effect.statement)
			s.script("drop tablespace if exists extra") // it would stop the copies
			s.script("select pg_switch_wal()")
			s.attempt(t.Context())
			s.stop("immediate")
			s.close()
			s.check(os.RemoveAll(s.path("spare")))
			_, err := s.restore("volume", &limit)
			s.check(errors.Join(err, os.RemoveAll(s.path("volume/postmaster.pid"))))
			s.start()
			if effect.query != "" {
				if got := s.must("psql", "-Atc", effect.query, "other"); got != effect.want {
					t.Fatalf("%s: got %q, want %q", effect.query, got, effect.want)
				}
			}
			if got := s.must("psql", "-Atc", "select count(*) from rows", "other"); got != "500" {
				t.Errorf("the table has %s rows, want 500", got)
			}
		})
	}
}

// The directory of a tablespace is in no backup, so PostgreSQL could not replay its creation.
func TestP13TablespaceThatCameAndWentNeedsANewBackup(t *testing.T) {
	s := newEmptyServer(t)
	s.backUpFrozen()
	s.copyNow()
	s.script("create tablespace extra location :'spare'; drop tablespace extra")
	s.attempt(t.Context())
	if !strings.Contains(s.report.Error, "tablespace") {
		t.Errorf("the report is %+v", s.report)
	}
	s.script("checkpoint")
	s.attempt(t.Context())
	if s.report.Outdated == "" {
		t.Errorf("the report is %+v", s.report)
	}
}

// script runs statements one by one. The variable spare names an empty directory.
func (s *server) script(text string) {
	s.Helper()
	s.check(errors.Join(os.MkdirAll(s.path("spare"), 0o700), os.Chown(s.path("spare"), nobody, nobody)))
	s.check(os.WriteFile(s.path("script.sql"), []byte(text), 0o644))
	s.must("psql", "--set=ON_ERROR_STOP=1", "--set=spare="+s.path("spare"), "--file=script.sql")
}
