package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func tagResponse() map[string]*huma.Response {
	return map[string]*huma.Response{strconv.Itoa(http.StatusOK): {Headers: map[string]*huma.Param{
		"ETag": {Description: "The current version, for If-Match.", Schema: &huma.Schema{Type: huma.TypeString}}}}}
}

func matchParam() *huma.Param {
	return &huma.Param{Name: "If-Match", In: "header", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "The ETag from your last read. If the resource has changed since, the request fails with 412."}
}

// tagOf returns the tag of an answer. What only counts or tells how something is doing
// is no part of it: it changes without anybody changing anything.
func tagOf(body []byte) (string, error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return "", err
	}
	if fields, ok := v.(map[string]any); ok {
		delete(fields, "state") // of a bridge
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return `"` + base64.RawURLEncoding.EncodeToString(sum[:16]) + `"`, nil
}

// record has next answer to a recorder.
func record(ctx huma.Context, w http.ResponseWriter, r *http.Request, next func(huma.Context)) *recorder {
	rec := newRecorder(w)
	next(humago.NewContext(ctx.Operation(), r, rec))
	return rec.finish()
}

// tag gives the answer of a read its tag.
func (s *server) tag(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	rec := record(ctx, w, r.WithContext(ctx.Context()), next)
	if rec.Status == http.StatusOK {
		if t, err := tagOf(rec.Body); err == nil {
			rec.Header().Set("ETag", t)
		}
	}
	rec.write(w)
}

// unchanged has a change made only if what it changes is as its If-Match says. Nothing
// else of the organisation is changed between the look and the change: then it looks again.
func (s *server) unchanged(ctx huma.Context, next func(huma.Context)) {
	const attempts = 10
	r, w := humago.Unwrap(ctx)
	want := r.Header.Values("If-Match")
	if len(want) == 0 || s.audit == nil {
		next(ctx)
		return
	}
	body, err := readBody(w, r)
	if err != nil {
		s.problem(ctx.Context(), err).write(w)
		return
	}
	for range attempts {
		one, u, err := s.audit.Unchanged(ctx.Context(), auth.OrgID(r.PathValue("org")))
		if err != nil {
			s.problem(ctx.Context(), err).write(w)
			return
		}
		now := s.look(one, w, r)
		if now.Status != http.StatusOK {
			now.write(w)
			return
		}
		if t := now.Header().Get("ETag"); !matches(want, t) {
			p := newProblem(ctx.Context(), http.StatusPreconditionFailed, "this was changed since you read it; read it again and repeat your change")
			p.header.Set("ETag", t)
			p.write(w)
			return
		}
		again := r.WithContext(one)
		again.Body = io.NopCloser(bytes.NewReader(body))
		if rec := record(ctx, w, again, next); !u.Missed() {
			rec.write(w)
			return
		}
	}
	s.problem(ctx.Context(), errs.E(errs.Unavailable, "too much is being changed in this organisation; try again")).write(w)
}

// look reads what a request would change, as its caller.
func (s *server) look(ctx context.Context, w http.ResponseWriter, r *http.Request) *recorder {
	read := r.Clone(ctx)
	read.Method, read.Body, read.ContentLength, read.URL.RawQuery = http.MethodGet, http.NoBody, 0, ""
	rec := newRecorder(w)
	s.mux.ServeHTTP(rec, read)
	return rec.finish()
}

// matches reports whether one of the tags in the header fields is tag.
func matches(fields []string, tag string) bool {
	for _, f := range fields {
		if slices.ContainsFunc(strings.Split(f, ","), func(t string) bool { t = strings.TrimSpace(t); return t == "*" || t == tag }) {
			return true
		}
	}
	return false
}
