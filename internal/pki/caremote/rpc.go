// Package caremote joins the certificate authority as a process of its own with the
// rest of KeepMQ.
//
// Each side has an identity, an Ed25519 key that it makes itself and that never
// leaves it. A code that the authority gives out once tells the rest which key the
// authority has, and tells the authority whom to let in; from then on each knows
// the other by its key. They speak HTTP/2 over TLS 1.3, many requests at a time on
// one connection.
//
// The rest asks for signatures only. What was issued and revoked it knows from a
// copy, which it keeps up to date and checks by itself, so that nobody who
// connects waits for the authority.
package caremote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// maxBody bounds a request and an answer.
const maxBody = 8 << 20

// A problem is an error on its way. What caused it stays where it happened.
type problem struct {
	Code    errs.Code `json:"code"`
	Message string    `json:"message"`
}

// A method answers one kind of request.
type method func(ctx context.Context, body []byte) (any, error)

// typed makes a method of a function.
func typed[In, Out any](fn func(context.Context, In) (Out, error)) method {
	return func(ctx context.Context, body []byte) (any, error) {
		var in In
		if err := json.Unmarshal(body, &in); err != nil {
			return nil, errs.Wrap(errs.Invalid, err, "the request cannot be read; start the same version of KeepMQ on both sides")
		}
		return fn(ctx, in)
	}
}

// read reads a body within its bound.
func read(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxBody+1))
	if err != nil {
		return nil, err
	}
	if len(b) > maxBody {
		return nil, errs.E(errs.Invalid, "longer than %d bytes", maxBody)
	}
	return b, nil
}

// answer writes what a method has returned.
func answer(w http.ResponseWriter, out any, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		out = problem{errs.CodeOf(err), errs.Message(err)}
		w.WriteHeader(http.StatusUnprocessableEntity)
	}
	_ = json.NewEncoder(w).Encode(out) // who asks notices that the answer is cut, and asks again
}

// decode reads an answer into out.
func decode(res *http.Response, out any) error {
	b, err := read(res.Body)
	if err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	switch res.StatusCode {
	case http.StatusOK:
		return json.Unmarshal(b, out)
	case http.StatusUnprocessableEntity:
		var p problem
		if err := json.Unmarshal(b, &p); err != nil {
			return fmt.Errorf("read refusal: %w", err)
		}
		if p.Message == "" {
			p.Message = "the certificate authority has failed; its log says why"
		}
		return &refusal{errs.E(p.Code, "%s", p.Message)}
	}
	return fmt.Errorf("the certificate authority answers %s", res.Status)
}

// A refusal is an answer: asking again would bring the same.
type refusal struct{ error }

func (r *refusal) Unwrap() error { return r.error }

func refused(err error) bool {
	var r *refusal
	return errors.As(err, &r)
}
