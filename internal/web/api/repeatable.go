package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/idempotency"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const idempotencyKey = "Idempotency-Key"

// keyParam describes the header field to readers of the document.
func keyParam() *huma.Param {
	one, most := 1, 255
	return &huma.Param{Name: idempotencyKey, In: "header", Schema: &huma.Schema{Type: huma.TypeString, MinLength: &one, MaxLength: &most},
		Description: "A unique value, such as a UUID. Repeating a request with the same value within 24 hours returns the first response. Reusing it for a different request is an error."}
}

// A keptResponse is an answer as it is kept.
type keptResponse struct {
	Status int         `json:"status"`
	Header http.Header `json:"header"`
	Body   []byte      `json:"body"`
}

func (k *keptResponse) write(w http.ResponseWriter) {
	maps.Copy(w.Header(), k.Header)
	w.WriteHeader(k.Status)
	_, _ = w.Write(k.Body) // the caller may be gone: they can ask again
}

// A recorder holds an answer back until it is kept.
type recorder struct {
	http.ResponseWriter
	keptResponse
	body bytes.Buffer
}

func newRecorder(w http.ResponseWriter) *recorder {
	return &recorder{ResponseWriter: w, keptResponse: keptResponse{Header: http.Header{}}}
}

// finish completes the answer, when nothing more is written.
func (r *recorder) finish() *recorder {
	r.WriteHeader(http.StatusOK)
	r.Body = r.body.Bytes()
	return r
}

func (r *recorder) Header() http.Header { return r.keptResponse.Header }

func (r *recorder) WriteHeader(status int) {
	if r.Status == 0 {
		r.Status = status
	}
}

func (r *recorder) Write(p []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	return r.body.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// repeatable has a request with an idempotency key carried out once, however often it
// comes. It runs after authenticate.
func (s *server) repeatable(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	keys := r.Header.Values(idempotencyKey)
	if len(keys) == 0 {
		next(ctx)
		return
	}
	actor := actorOf(ctx.Context())
	q, err := readRepeatable(w, r, keys)
	if err != nil {
		s.problem(ctx.Context(), err).write(w)
		return
	}
	kept, err := s.registry.Idempotency.BeginRepeatable(ctx.Context(), actor, q)
	if err != nil {
		p := s.problem(ctx.Context(), err)
		if errors.Is(err, idempotency.ErrAtWork) {
			p.header.Set("Retry-After", "1")
		}
		p.write(w)
		return
	}
	if kept != nil {
		var k keptResponse
		if err := json.Unmarshal(kept, &k); err != nil {
			s.problem(ctx.Context(), err).write(w)
			return
		}
		w.Header().Set("Idempotent-Replayed", "true")
		k.write(w)
		return
	}
	rec := record(ctx, w, r.WithContext(ctx.Context()), next)
	s.keep(ctx.Context(), actor, q, rec.keptResponse)
	rec.write(w)
}

// keep keeps an answer, also when the caller is gone: it is for them to ask for again.
func (s *server) keep(ctx context.Context, actor iam.Actor, q idempotency.Repeatable, k keptResponse) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxTime)
	defer cancel()
	b, err := json.Marshal(k)
	if err == nil {
		err = s.registry.Idempotency.EndRepeatable(ctx, actor, q, b, k.Status >= 300)
	}
	if err != nil {
		s.log.ErrorContext(ctx, "the answer to a request with an idempotency key is not kept", "request", requestID(ctx), "err", err)
	}
}

// readRepeatable reads the whole request, which is there to be read again after it.
func readRepeatable(w http.ResponseWriter, r *http.Request, keys []string) (idempotency.Repeatable, error) {
	key := strings.TrimSuffix(strings.TrimPrefix(keys[0], `"`), `"`) // as a string of RFC 9651, or bare
	if len(keys) != 1 || key == "" || len(key) > 255 || strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c > '~' }) {
		return idempotency.Repeatable{}, errs.E(errs.Invalid, "%s must appear once, with 1 to 255 printable ASCII characters", idempotencyKey)
	}
	body, err := readBody(w, r)
	if err != nil {
		return idempotency.Repeatable{}, err
	}
	return idempotency.Repeatable{Org: auth.OrgID(r.PathValue("org")), Key: key,
		Asked: append([]byte(r.Method+" "+r.URL.RequestURI()+"\n"+r.Header.Get("Content-Type")+"\n"), body...)}, nil
}

// readBody reads the body of r, which is there to be read again after it.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(maxTime))
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the body cannot be read")
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body, nil
}
