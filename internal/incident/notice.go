package incident

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxNotices    = 5 // each takes room on every page
	maxNoticeDays = 90
)

// A ServerNotice is a message from the operator to all organisations, for example about maintenance.
type ServerNotice struct {
	ID       string    `json:"id"`
	Text     string    `json:"text"`
	Created  time.Time `json:"created"`
	Until    time.Time `json:"until"`
	Mailed   int       `json:"mailed,omitempty" doc:"For administrators: how many owners it was queued for."`
	Unmailed int       `json:"unmailed,omitempty" doc:"For administrators: how many owners were left out, because they have no confirmed address."`
}

func (n *ServerNotice) scan(row store.Scanner) error {
	return row.Scan(&n.ID, &n.Text, store.UnixTime(&n.Created), store.UnixTime(&n.Until), &n.Mailed, &n.Unmailed)
}

// Notices returns the notices that have not ended, newest first. Anybody who is signed in may read them.
func (s *Service) Notices(ctx context.Context, a iam.Actor) ([]ServerNotice, error) {
	const q = `SELECT id, words, created_at, until_at, mailed, unmailed FROM server_notice WHERE until_at > $1 ORDER BY created_at DESC, id`
	all, err := sealed.List(store.ForAll(ctx), s.DB, (*ServerNotice).scan, q, s.Now().UnixMicro())
	if a.MayAdminister() != nil {
		for i := range all {
			all[i].Mailed, all[i].Unmailed = 0, 0
		}
	}
	return all, outage.Wrap(err)
}

// CreateNotice shows a text in the console until a time. With mail, it also sends it to each owner of an organisation, once.
func (s *Service) CreateNotice(ctx context.Context, a iam.Actor, text string, until time.Time, mail bool) (ServerNotice, error) {
	if err := a.MayAdminister(); err != nil {
		return ServerNotice{}, err
	}
	n := ServerNotice{ID: strings.ToLower(rand.Text()[:10]), Text: text, Created: timeOf(s.Now().UnixMicro()), Until: until.UTC().Truncate(time.Second)}
	var bad iam.Mistakes
	bad.Add(checkText("text", &n.Text, maxText))
	if !n.Until.After(n.Created) || n.Until.After(n.Created.AddDate(0, 0, maxNoticeDays)) {
		bad.Add(errs.E(errs.Invalid, "until must be in the future, and at most %d days from now", maxNoticeDays))
	}
	if mail && !s.Post.Ready() {
		bad.Add(errs.E(errs.Invalid, "mail cannot be sent, because the server has no mail server; set one up, or give notice without mail"))
	}
	if err := bad.Err(); err != nil {
		return ServerNotice{}, err
	}
	ctx = store.ForAll(ctx)
	err := s.DB.Update(ctx, func(tx *store.Tx) error {
		if err := makeRoomForNotice(ctx, tx, n.Created); err != nil {
			return err
		}
		if mail {
			if err := s.mailNotice(ctx, tx, &n); err != nil {
				return err
			}
		}
		const q = `INSERT INTO server_notice (id, words, created_at, until_at, mailed, unmailed) VALUES ($1, $2, $3, $4, $5, $6)`
		if err := store.Exec(ctx, tx, q, n.ID, n.Text, n.Created.UnixMicro(), n.Until.UnixMicro(), n.Mailed, n.Unmailed); err != nil {
			return err
		}
		return a.Record(ctx, tx, "", "notice.create", n.ID, map[string]any{"text": n.Text, "until": n.Until, "mailed": n.Mailed})
	})
	return n, outage.Wrap(err)
}

func makeRoomForNotice(ctx context.Context, tx *store.Tx, now time.Time) error {
	if err := store.Exec(ctx, tx, `DELETE FROM server_notice WHERE until_at <= $1`, now.UnixMicro()); err != nil {
		return err
	}
	shown, err := store.Value[int](ctx, tx, `SELECT COUNT(*) FROM server_notice`)
	if err != nil {
		return err
	}
	if shown >= maxNotices {
		return errs.E(errs.Conflict, "at most %d notices are shown at a time; delete one first", maxNotices)
	}
	return nil
}

// mailNotice queues the e-mails for a notice, and counts them in it.
func (s *Service) mailNotice(ctx context.Context, tx *store.Tx, n *ServerNotice) error {
	owners, err := records.OwnerEmails(ctx, tx)
	if err != nil {
		return err
	}
	content := mailqueue.Content{
		Subject: "A notice from the operator of your KeepMQ server",
		Text:    strings.Split(n.Text, "\n"), // the operator's own words, so they may have links
		Button:  "Open the console",
		Link:    "/",
		After:   []string{"You get this because you own an organisation on this server."},
	}
	n.Mailed, n.Unmailed = 0, 0
	for person, address := range owners {
		if address == "" {
			n.Unmailed++
			continue
		}
		_, err := s.Post.Queue(ctx, tx, mailqueue.Letter{Person: person, Kind: "server notice", To: address, Until: n.Until, Content: content})
		if err != nil {
			return err
		}
		n.Mailed++
	}
	return nil
}

// DeleteNotice ends a notice early. Its e-mails are not recalled.
func (s *Service) DeleteNotice(ctx context.Context, a iam.Actor, id string) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	ctx = store.ForAll(ctx)
	return outage.Wrap(s.DB.Update(ctx, func(tx *store.Tx) error {
		deleted, err := store.Column[string](ctx, tx, `DELETE FROM server_notice WHERE id = $1 RETURNING id`, safetext.Printable(id, 40))
		if err != nil {
			return err
		}
		if len(deleted) == 0 {
			return errs.E(errs.NotFound, "notice %.40q not found", id)
		}
		return a.Record(ctx, tx, "", "notice.delete", id, nil)
	}))
}
