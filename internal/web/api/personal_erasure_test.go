package api_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/operations/personal"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// erasures is a server with a second organisation, plain1.
type erasures struct {
	*fixture
	t   *testing.T
	org string // the first one
}

func startErasures(t *testing.T) erasures {
	f := start(t)
	f.ask(t, f.admin, "POST", "/api/v1/orgs", map[string]any{"id": "plain1", "profile": "plain"}).is(t, 201)
	return erasures{f, t, string(f.first.Org.ID)}
}

func (e erasures) invite(org, email string) (code string) {
	var i struct{ Code string }
	e.ask(e.t, e.admin, "POST", "/api/v1/orgs/"+org+"/invitations", map[string]any{"email": email, "role": "manager"}).is(e.t, 201).into(e.t, &i)
	return i.Code
}

func (e erasures) join(code, name string) caller {
	token, _, err := e.registry.People.Enter(e.t.Context(), secret.New(code), name, "cli", "192.0.2.7", "test")
	require.OK(e.t, err)
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token.Reveal()) }
}

func (e erasures) leave(who caller) (erased bool) {
	var d struct{ Erased bool }
	e.ask(e.t, who, "POST", "/api/v1/me/delete", map[string]any{}).is(e.t, 200).into(e.t, &d)
	return d.Erased
}

func (e erasures) shows(path, text string, want bool) {
	e.t.Helper()
	got := string(e.ask(e.t, e.admin, "GET", "/api/v1"+path, nil).is(e.t, 200).body)
	if strings.Contains(got, text) != want {
		e.t.Errorf("%s has %q: %v\n%s", path, text, !want, got)
	}
}

func (e erasures) finish() error {
	return personal.New(personal.Config{DB: e.db, People: e.registry.People, Audit: e.record, Log: slog.New(slog.DiscardHandler)}).Finish(e.t.Context())
}

func TestAnUnconfirmedAddressIsErasedInNoOtherOrganisation(t *testing.T) {
	e := startErasures(t)
	e.invite("plain1", "ops@example.com")
	mallory := e.join(e.invite(e.org, "mallory@example.com"), "Mallory")
	e.ask(t, mallory, "PATCH", "/api/v1/me", map[string]any{"email": "ops@example.com"}).is(t, 200)
	e.leave(mallory)
	e.shows("/orgs/plain1/invitations", "ops@", true)
	e.shows("/audit?org=plain1", "ops@", true)
	e.shows("/audit?org="+e.org, "mallory@", false)
}

// Here the erasure has to wait, because somebody reads the audit log.
func TestAnAddressCanBeUsedAgainDuringItsErasure(t *testing.T) {
	e := startErasures(t)
	ann := e.join(e.invite(e.org, "ann@example.com"), "Ann Lee")
	var me struct{ ID string }
	e.ask(t, ann, "GET", "/api/v1/me", nil).is(t, 200).into(t, &me)
	err := e.record.About(t.Context(), me.ID, func(audit.Record) error {
		if e.leave(ann) {
			t.Error("the deletion is reported as complete")
		}
		return context.Canceled
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	code := e.invite(e.org, "ann@example.com")
	require.OK(t, e.finish())
	e.join(code, "Ann Other")
	e.shows("/audit?org="+e.org, "Ann Lee", false)
	e.shows("/audit?org="+e.org, "ann@", true)
	require.OK(t, e.record.Verify(t.Context()))
}

func TestDamageElsewhereStopsNeitherExportNorErasure(t *testing.T) {
	e := startErasures(t)
	e.invite("plain1", "bob@example.com")
	ann := e.join(e.invite(e.org, "ann@example.com"), "Ann Lee")
	change := func(query string) {
		require.OK(t, e.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
			_, err := tx.ExecContext(t.Context(), query)
			return err
		}))
	}
	change(`UPDATE invitation SET email = email || 'AAAA' WHERE org = 'plain1'`)
	e.ask(t, ann, "GET", "/api/v1/me/export", nil).is(t, 200)
	if e.leave(ann) {
		t.Error("the deletion is reported as complete")
	}
	if err := e.finish(); !errors.Is(err, sealed.ErrUnreadable) {
		t.Errorf("the damage is reported as %v", err)
	}
	e.shows("/audit?org="+e.org, "ann@", false)
	change(`DELETE FROM invitation WHERE org = 'plain1'`)
	require.OK(t, e.finish())
}
