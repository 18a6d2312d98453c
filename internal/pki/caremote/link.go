package caremote

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	followEvery = time.Second // how often the copy is compared with the authority
	noteEvery   = time.Minute // how often the time of that is stored, if nothing changed
)

// A Link is the side of the rest: it asks for signatures, and keeps the copy. It
// implements ca.Another.
type Link struct {
	db   store.DB
	copy *ca.CA
	call *caller
	mark string
	log  *slog.Logger

	turn    chan struct{} // whoever has put something in brings the copy forward; guards the fields below
	changes int64
	events  int64
	noted   time.Time

	checked atomic.Int64 // when the copy was last whole, in microseconds
}

// Join pairs this side with the authority at address, for a code that it gave out.
func Join(ctx context.Context, db store.DB, ring *keyring.Ring, address string, code secret.String) error {
	authority, pass, err := parseCode(code.Reveal())
	if err != nil {
		return err
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		return errs.E(errs.Invalid, "%q is not host:port", address)
	}
	who, err := OpenIdentity(ctx, db, ring)
	if err != nil {
		return err
	}
	if err := mayJoin(ctx, db); err != nil {
		return err
	}
	c, err := newCaller(address, who, authority, pairingName)
	if err != nil {
		return err
	}
	defer c.client.Close()
	with, err := ask(ctx, c, pairMethod, pairRequest{pass})
	if err != nil {
		return fmt.Errorf("pair with the certificate authority: %w", err)
	}
	err = db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		const q = `INSERT INTO ca_link (id, address, peer, mark, changes, events, checked_at) VALUES (1, $1, $2, $3, 0, -1, 0)
			ON CONFLICT (id) DO UPDATE SET address = excluded.address, peer = excluded.peer, mark = excluded.mark`
		if _, err := tx.ExecContext(ctx, q, address, []byte(authority), with.Mark); err != nil {
			return err
		}
		return audit.Append(ctx, tx, audit.Event{Actor: self(), Action: "ca.join", Target: nameOf(authority), Detail: map[string]any{"address": address}})
	})
	if err != nil {
		return fmt.Errorf("keep the link: %w", err)
	}
	return nil
}

// mayJoin refuses where there is an authority already: its certificates would be
// worth nothing.
func mayJoin(ctx context.Context, db store.DB) error {
	own, linked, err := authorityOf(ctx, db)
	if err == nil && own && !linked {
		return errs.E(errs.Conflict, "this data folder has a certificate authority already; move it to a separate process with: keepmq ca move")
	}
	return err
}

// Open returns the link to the authority that this side was paired with, and the
// copy. Without one it is errs.NotFound.
func Open(ctx context.Context, db store.DB, ring *keyring.Ring, log *slog.Logger) (*Link, *ca.CA, error) {
	l := &Link{db: db, log: log, turn: make(chan struct{}, 1)}
	var address string
	var peer []byte
	var checked int64
	const q = `SELECT address, peer, mark, changes, events, checked_at FROM ca_link WHERE id = 1`
	err := store.Row(store.ForAll(ctx), db, q).Scan(&address, &peer, &l.mark, &l.changes, &l.events, &checked)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil, errs.E(errs.NotFound, "not paired with a certificate authority")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the link: %w", err)
	}
	l.checked.Store(checked)
	who, err := OpenIdentity(ctx, db, ring)
	if err != nil {
		return nil, nil, err
	}
	if l.call, err = newCaller(address, who, peer, linkName); err != nil {
		return nil, nil, err
	}
	l.copy = ca.NewCopy(db, ring, l)
	if err := l.follow(ctx); err != nil {
		log.Error("the certificate authority cannot be reached; nothing is signed until it can", "address", address, "err", err)
	}
	if err := l.copy.Refresh(ctx); err != nil {
		return nil, nil, err
	}
	return l, l.copy, nil
}

// Address returns where the authority is.
func (l *Link) Address() string { return l.call.address }

// Close gives the connection up.
func (l *Link) Close() error { return l.call.client.Close() }

// Checked implements ca.Another.
func (l *Link) Checked() time.Time { return time.UnixMicro(l.checked.Load()) }

// Mark implements ca.Another.
func (l *Link) Mark() string { return l.mark }

// Issue implements ca.Another.
func (l *Link) Issue(ctx context.Context, r ca.Request) ([]*x509.Certificate, error) {
	if r.CSR == nil {
		return nil, errs.E(errs.Invalid, "certificate request is missing")
	}
	return sign(ctx, l, issueMethod, issueRequest{
		ID: rand.Text(), Principal: r.Principal, CSR: r.CSR.Raw, TTL: r.TTL, Actor: r.Actor, Address: r.Address, RequestID: r.RequestID,
		published: l.published(),
	})
}

// IssueServer implements ca.Another.
func (l *Link) IssueServer(ctx context.Context, csr *x509.CertificateRequest, hosts []string, ips []net.IP) ([]*x509.Certificate, error) {
	return sign(ctx, l, serverMethod, serverRequest{csr.Raw, hosts, ips, l.published()})
}

func (l *Link) published() published { return published{l.copy.PublishedAt()} }

// CRL implements ca.Another.
func (l *Link) CRL(ctx context.Context, issuer string) (ca.CRL, error) {
	return status(ctx, l, crlMethod, statusRequest{Issuer: issuer, published: l.published()})
}

// OCSP implements ca.Another.
func (l *Link) OCSP(ctx context.Context, issuer string, request []byte) (ca.Status, error) {
	return status(ctx, l, ocspMethod, statusRequest{Issuer: issuer, OCSP: request})
}

// Order implements ca.Another.
func (l *Link) Order(ctx context.Context, o ca.Order) (ca.Fall, error) {
	f, err := askOnce(ctx, l.call, orderMethod, asJSON[ca.Order]{o})
	if err != nil {
		return f, err
	}
	if err := l.follow(ctx); err != nil {
		return f, errs.Wrap(errs.Unavailable, err, "the certificate authority has done it, and this server does not know the result yet; do it again")
	}
	return f, nil
}

// status asks the authority what it says of its certificates, once it knows what
// was revoked here.
func status[In, Out any](ctx context.Context, l *Link, m rpc.Method[In, Out], in In) (out Out, err error) {
	err = l.alone(ctx, func() error {
		if err := l.call.rests(); err != nil {
			return err // who waits for the same need not wait each for itself
		}
		return l.tellRevoked(ctx)
	})
	if err != nil {
		return out, err
	}
	if err := l.call.rests(); err != nil {
		return out, err
	}
	return ask(ctx, l.call, m, in)
}

// sign asks for a certificate and has it in the copy before anybody gets it.
func sign[In any](ctx context.Context, l *Link, m rpc.Method[In, issued], in In) ([]*x509.Certificate, error) {
	// An authority that was revoked here must not sign there.
	out, err := status(ctx, l, m, in)
	if err != nil {
		return nil, err
	}
	var chain []*x509.Certificate
	for _, der := range out.Chain {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("read certificate: %w", err)
		}
		chain = append(chain, cert)
	}
	if len(chain) == 0 {
		return nil, errors.New("the certificate authority has answered without a certificate")
	}
	err = l.alone(ctx, func() error {
		if l.changes >= out.Change {
			return nil // somebody else has brought it
		}
		return l.bringChanges(ctx)
	})
	return chain, err
}

// alone calls fn while nobody else brings the copy forward.
func (l *Link) alone(ctx context.Context, fn func() error) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
		return fn()
	case <-ctx.Done():
		return errs.Wrap(errs.Unavailable, ctx.Err(), "the certificate authority does not answer; try again later")
	}
}

// Run keeps the copy up to date until ctx ends.
func (l *Link) Run(ctx context.Context) {
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	ctx, loop := health.StartLoop(ctx, health.LoopOptions{})
	defer loop.Stop()
	var away error
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		err := loop.Round(func() error { return l.follow(ctx) })
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && (away == nil || errs.Message(err) != errs.Message(away)):
			l.log.Error("the copy of the certificate authority's ledger cannot be kept up to date", "err", err)
		case err == nil && away != nil:
			l.log.Info("the copy of the certificate authority's ledger is up to date again")
		}
		away = err
	}
}

// follow tells what was revoked here, and brings what changed there.
func (l *Link) follow(ctx context.Context) error {
	return l.alone(ctx, func() error {
		if err := l.tellRevoked(ctx); err != nil {
			return err
		}
		if err := l.tellDeleted(ctx); err != nil {
			return err
		}
		if err := l.bringChanges(ctx); err != nil {
			return err
		}
		return l.bringEvents(ctx)
	})
}

func (l *Link) tellRevoked(ctx context.Context) error {
	for {
		untold, err := l.copy.Untold(ctx, changesMost)
		if err != nil || len(untold) == 0 {
			return err
		}
		if _, err := ask(ctx, l.call, revokeMethod, revokeRequest{untold}); err != nil {
			return err
		}
		if err := l.copy.Told(ctx, untold); err != nil {
			return err
		}
	}
}

func (l *Link) bringChanges(ctx context.Context) error {
	for {
		asked := time.Now()
		got, err := ask(ctx, l.call, changesMethod, after{l.changes})
		if err != nil {
			return err
		}
		to, whole := l.changes, len(got.Changes) < changesMost
		if n := len(got.Changes); n > 0 {
			to = got.Changes[n-1].Seq
		}
		if to != l.changes || asked.Sub(l.noted) > noteEvery {
			err := l.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
				if err := l.copy.Apply(ctx, tx, got.Changes); err != nil {
					return err
				}
				checked := l.checked.Load()
				if whole {
					checked = asked.UnixMicro()
				}
				return store.Exec(ctx, tx, `UPDATE ca_link SET changes = $1, checked_at = $2 WHERE id = 1`, to, checked)
			})
			if err != nil {
				return fmt.Errorf("keep changes of the authority: %w", err)
			}
			l.changes, l.noted = to, asked
		}
		if whole {
			l.checked.Store(asked.UnixMicro())
			return l.copy.Refresh(ctx)
		}
	}
}

// bringEvents puts the audit record of the authority into ours.
func (l *Link) bringEvents(ctx context.Context) error {
	for {
		answer, err := ask(ctx, l.call, eventsMethod, after{l.events})
		got := answer.value
		if err != nil || len(got) == 0 {
			return err
		}
		to := got[len(got)-1].Seq
		err = l.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			for _, r := range got {
				if err := audit.Adopt(ctx, tx, "certificate authority", r); err != nil {
					return err
				}
			}
			return store.Exec(ctx, tx, `UPDATE ca_link SET events = $1 WHERE id = 1`, to)
		})
		if err != nil {
			return fmt.Errorf("keep the authority's audit record: %w", err)
		}
		l.events = to
	}
}
