package ca

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// answersFor is for how long somebody may ask again for what was issued. It is
// much longer than anybody tries.
const answersFor = time.Hour

// IssueOnce is Issue for who may not get the answer and asks again: the same
// request with the same id gets the same certificate. If it was signed and the
// answer is not on disk, it was never complete, and another one is issued.
func (c *CA) IssueOnce(ctx context.Context, id string, r Request) ([]*x509.Certificate, error) {
	if id == "" || len(id) > 64 || r.CSR == nil {
		return nil, errs.E(errs.Invalid, "a request needs an id of 1 to 64 characters, and a certificate request")
	}
	asked, err := digest(r)
	if err != nil {
		return nil, err
	}
	if chain, err := c.answered(ctx, id, asked); chain != nil || err != nil {
		return chain, err
	}
	r.also = func(tx *store.Tx, cert *x509.Certificate) error {
		const prune = `DELETE FROM ca_answer WHERE answered_at < $1`
		if _, err := tx.ExecContext(ctx, prune, c.clock().Add(-answersFor).UnixMicro()); err != nil {
			return fmt.Errorf("delete old answers: %w", err)
		}
		const q = `INSERT INTO ca_answer (request, asked, certificate, answered_at) VALUES ($1, $2, $3, $4)`
		return store.Exec(ctx, tx, q, id, asked, cert.Raw, c.clock().UnixMicro())
	}
	chain, err := c.Issue(ctx, r)
	if err != nil && store.IsUnique(err) { // the same request came twice at one time
		if first, err := c.answered(ctx, id, asked); first != nil || err != nil {
			return first, err
		}
	}
	return chain, err
}

// digest returns what tells one request from another.
func digest(r Request) ([]byte, error) {
	b, err := json.Marshal(struct {
		Principal, Actor any
		CSR              []byte
		TTL              time.Duration
	}{r.Principal, r.Actor, r.CSR.Raw, r.TTL})
	sum := sha256.Sum256(b)
	return sum[:], err
}

// answered returns the chain that a request got before, or nil.
func (c *CA) answered(ctx context.Context, id string, asked []byte) ([]*x509.Certificate, error) {
	var before, der []byte
	err := store.Row(store.ForAll(ctx), c.db,
		`SELECT asked, certificate FROM ca_answer WHERE request = $1`, id).Scan(&before, &der)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("look for an answer: %w", err)
	case !bytes.Equal(asked, before):
		return nil, errs.E(errs.Conflict, "another request had the same id")
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read an answer: %w", err)
	}
	a, err := c.anchorOf(ctx, cert.AuthorityKeyId)
	if err != nil {
		return nil, fmt.Errorf("read an answer: %w", err)
	}
	return append([]*x509.Certificate{cert, a.cert}, c.state.Load().above(a.cert)...), nil
}
