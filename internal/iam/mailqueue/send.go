package mailqueue

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/outbox"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a letter.
const (
	Waiting   = outbox.Waiting
	Delivered = outbox.Delivered
	Failed    = outbox.Failed
)

// pauses are between an attempt and the next; the last one repeats until the letter
// is of no use any more. It is short, because a person is waiting for the letter.
var pauses = []time.Duration{5 * time.Second, 20 * time.Second, time.Minute, time.Minute, 2 * time.Minute}

const (
	together = 8                   // letters at one time
	keep     = 30 * 24 * time.Hour // for how long it is to be seen what became of one
	noText   = "the mail server could not be reached, or rejected the e-mail; the server's log says why"
)

// A Sent is what is to be seen of a letter: not what it says.
type Sent struct {
	ID       string
	Org      string
	Person   string
	Kind     string
	To       string
	State    string
	Attempts int64
	Next     time.Time // of the next attempt, while it is waiting
	Until    time.Time
	Error    string // of the latest attempt
	Created  time.Time
	Ended    time.Time // zero: it has not

	body []byte
}

const sentColumns = `id, COALESCE(org, ''), person, kind, address, body, state, attempts, next_at, until_at, last_error, created_at, ended_at`

func list(ctx context.Context, tx *store.Tx, where string, args ...any) ([]Sent, error) {
	q := `SELECT ` + sentColumns + ` FROM letter ` + where
	all, err := sealed.List(ctx, tx, func(l *Sent, row store.Scanner) error {
		return row.Scan(&l.ID, &l.Org, &l.Person, &l.Kind, sealed.LetterAddress.Into(&l.To, &l.ID), &l.body,
			&l.State, &l.Attempts, store.UnixTime(&l.Next), store.UnixTime(&l.Until), sealed.LetterError.Into(&l.Error, &l.ID),
			store.UnixTime(&l.Created), store.Time(&l.Ended))
	}, q, args...)
	return all, errs.While("list letters", err)
}

// All lists letters, the latest first; with a state, those that are in it. before is
// the id of the last of the page before, or "".
func All(ctx context.Context, db store.DB, state, before string, limit int) (all []Sent, err error) {
	if before == "" {
		before = "~" // after every id
	}
	all, err = store.Read(store.ForAll(ctx), db, func(tx *store.Tx) ([]Sent, error) {
		return list(ctx, tx, `WHERE ($1 = '' OR state = $1) AND id < $2 ORDER BY id DESC LIMIT $3`, state, before, limit)
	})
	return all, outage.Wrap(err)
}

// Latest returns the latest letter of a kind to a person at an address. found is
// false if there is none.
func Latest(ctx context.Context, tx *store.Tx, person, kind, to string) (l Sent, found bool, err error) {
	all, err := list(ctx, tx, `WHERE person = $1 AND kind = $2 ORDER BY id DESC LIMIT 100`, person, kind)
	for _, l := range all {
		if l.To == to {
			return l, true, nil
		}
	}
	return Sent{}, false, err
}

// Of returns the letters of a kind that are an organisation's, by their ids.
func Of(ctx context.Context, tx *store.Tx, org, kind string) (map[string]Sent, error) {
	all, err := list(ctx, tx, `WHERE org = $1 AND kind = $2 ORDER BY id DESC LIMIT 1000`, org, kind)
	byID := make(map[string]Sent, len(all))
	for _, l := range all {
		byID[l.ID] = l
	}
	return byID, err
}

// Run sends what is due until ctx ends.
func (p *Post) Run(ctx context.Context) { p.outbox.Run(ctx) }

// tidy deletes what is old.
func (p *Post) tidy(ctx context.Context, now time.Time) error {
	return p.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return store.Exec(ctx, tx, `DELETE FROM letter WHERE ended_at <> 0 AND ended_at < $1`, now.Add(-keep).UnixMicro())
	})
}

// due returns what is to be sent next. People's own accounts go before what organisations send.
func (p *Post) due(ctx context.Context, now time.Time) ([]outbox.Row, error) {
	due, err := store.Read(ctx, p.DB, func(tx *store.Tx) ([]Sent, error) {
		const where = `WHERE ` + outbox.IsDue + ` ORDER BY CASE WHEN org IS NULL THEN 0 ELSE 1 END, next_at, id LIMIT $2`
		return list(ctx, tx, where, now.UnixMicro(), together)
	})
	limits := []outbox.Limit{{Key: "mail server", Max: together}}
	var rows []outbox.Row
	for _, l := range due {
		send := func(ctx context.Context, last bool) outbox.Result { return p.attempt(ctx, l, last) }
		rows = append(rows, outbox.Row{ID: l.ID, Attempts: l.Attempts, Deadline: l.Until, Limits: limits, Send: send})
	}
	return rows, err
}

// attempt makes one attempt. When no other follows, it erases the letter's body, which may hold codes.
func (p *Post) attempt(ctx context.Context, l Sent, last bool) outbox.Result {
	result := outbox.Result{Record: func(tx *store.Tx, state string) error {
		if state == Waiting {
			return nil
		}
		return store.Exec(ctx, tx, `UPDATE letter SET body = $2 WHERE id = $1`, l.ID, []byte{})
	}}
	err := errs.E(errs.NotFound, "it could not be sent in time")
	if p.Now().Before(l.Until) {
		err = p.send(ctx, l)
	}
	if err == nil || ctx.Err() != nil {
		return result
	}
	code := errs.CodeOf(err)
	result.Error = cmp.Or(errs.Message(err), noText)
	result.Final = code == errs.NotFound || code == errs.Invalid
	if result.Final || last {
		p.Log.Error("gave up sending an e-mail", "letter", l.ID, "kind", l.Kind, "attempt", l.Attempts+1, "err", err)
	} else {
		p.Log.Warn("cannot send an e-mail; retrying", "letter", l.ID, "kind", l.Kind, "attempt", l.Attempts+1, "err", err)
	}
	return result
}

func (p *Post) send(ctx context.Context, l Sent) error {
	plain, err := p.Ring.Open(sealPurpose+l.ID, l.body)
	if err != nil {
		return fmt.Errorf("open letter: %w", err)
	}
	var c Content
	if err := json.Unmarshal(plain, &c); err != nil {
		return fmt.Errorf("decode letter: %w", err)
	}
	if l.Org != "" {
		c.Brand, err = store.Read(store.ForOrg(ctx, l.Org), p.DB, func(tx *store.Tx) (Brand, error) {
			return ReadBrand(ctx, tx, auth.OrgID(l.Org))
		})
		if err != nil {
			return err
		}
	}
	e, err := c.Render(l.ID, p.Server(), l.Created)
	if err != nil {
		return err
	}
	return p.Mail.Deliver(ctx, l.To, e)
}
