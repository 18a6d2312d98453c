package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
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

// changeSuffix ends the path of a POST that changes the item before it.
const changeSuffix = "/change"

const noIfMatch = "this operation cannot check If-Match, so nothing was done; send it without that header"

func hasIfMatch(r *http.Request) bool { return len(r.Header.Values("If-Match")) > 0 }

// statusFields are the fields that no tag covers, by the end of their path. Nor does any cover warnings.
var statusFields = map[string]string{
	"/alerts/{id}":                "count last",
	"/artifact-tokens/{id}":       "downloads",
	"/artifacts/{name}/{version}": "downloads",
	"/authorities/{id}":           "made",
	"/automations/{id}":           "next last_run problem",
	"/bridges/{name}":             "state",
	"/desired-state":              "version caught_up delta reported reported_at values",
	"/shadows/{shadow}":           "version caught_up delta reported reported_at values",
	"/edge-fleets/{name}":         "changed devices phase phase_devices reason state total waits_for",
	"/enrolments/{id}":            "enrolled",
	"/groups/{group}":             "state devices",
	"/limits":                     "used at_limit",
	"/monitors/{name}":            "used",
	"/routes/{name}":              "status",
	"/sessions/{id}":              "used used_from",
}

// dropStatus removes the statusFields from an answer, and from its items.
func dropStatus(path string, answer any) {
	fields, _ := answer.(map[string]any)
	names := "warning warnings"
	for end, more := range statusFields {
		if strings.HasSuffix(strings.TrimSuffix(path, changeSuffix), end) {
			names += " " + more
		}
	}
	for name := range strings.FieldsSeq(names) {
		delete(fields, name)
	}
	items, _ := fields["items"].([]any)
	for _, item := range items {
		dropStatus(path, item)
	}
}

// tagOf returns the tag of an answer. What only counts or tells how something is doing
// is no part of it: it changes without anybody changing anything.
func tagOf(path string, body []byte) (string, error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return "", err
	}
	dropStatus(path, v)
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
		if t, err := tagOf(ctx.Operation().Path, rec.Body); err == nil {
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
	if len(want) == 0 {
		next(ctx)
		return
	}
	body, err := readBody(w, r)
	if err != nil {
		s.problem(ctx.Context(), err).write(w)
		return
	}
	item := &url.URL{Path: r.URL.Path, RawPath: r.URL.RawPath}
	if strings.HasSuffix(ctx.Operation().Path, changeSuffix) {
		item = parentOf(item, nil)
	}
	for range attempts {
		one, u, err := s.Audit.Unchanged(ctx.Context(), auth.OrgID(r.PathValue("org")))
		if err != nil {
			s.problem(ctx.Context(), err).write(w)
			return
		}
		now := s.look(one, w, r, item)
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
			s.tagChanged(ctx, rec, item)
			rec.write(w)
			return
		}
	}
	s.problem(ctx.Context(), errs.E(errs.Unavailable, "too much is being changed in this organisation; try again")).write(w)
}

// tagChanged gives the answer of a change the item's new tag, if it shows the item as that is now.
func (s *server) tagChanged(ctx huma.Context, changed *recorder, item *url.URL) {
	t, err := tagOf(ctx.Operation().Path, changed.Body)
	if err != nil || changed.Status != http.StatusOK {
		return
	}
	r, w := humago.Unwrap(ctx)
	if s.look(ctx.Context(), w, r, item).Header().Get("ETag") == t {
		changed.Header().Set("ETag", t)
	}
}

type lookKey struct{}

// look reads an address of this API as the caller of r.
func (s *server) look(ctx context.Context, w http.ResponseWriter, r *http.Request, address *url.URL) *recorder {
	read := r.Clone(context.WithValue(ctx, lookKey{}, true))
	read.Method, read.Body, read.ContentLength, read.URL = http.MethodGet, http.NoBody, 0, address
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
