package console

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/web/console/pageform"
)

// This file keeps a form that stays open from undoing somebody else's change. Package pageform explains how.

// rereadTime bounds the rendering of a form's page during a save.
const rereadTime = 20 * time.Second

// rereading is the key of a context in which a page is rendered only to be compared.
type rereading struct{}

// A pageCopy is a ResponseWriter that keeps a page.
type pageCopy struct {
	bytes.Buffer
	header http.Header
	status int
}

func (c *pageCopy) Header() http.Header    { return c.header }
func (c *pageCopy) WriteHeader(status int) { c.status = status }

// Write keeps nothing of a download or a stream.
func (c *pageCopy) Write(b []byte) (int, error) {
	if !strings.HasPrefix(c.header.Get("Content-Type"), "text/html") {
		return 0, http.ErrBodyNotAllowed
	}
	return c.Buffer.Write(b)
}

// reread renders a page of the console as the sender of r would get it now.
func (s *server) reread(r *http.Request, address string) *pageCopy {
	page := &pageCopy{header: http.Header{}, status: http.StatusNotFound}
	ctx, cancel := context.WithTimeout(context.WithValue(inflight.Detach(r.Context()), rereading{}, true), rereadTime)
	defer cancel()
	get, err := http.NewRequestWithContext(ctx, http.MethodGet, s.ownAddress(address), http.NoBody)
	if err != nil || get.URL.Path == "" {
		return page
	}
	get.Host, get.RemoteAddr, get.TLS = r.Host, r.RemoteAddr, r.TLS
	get.Header["Cookie"] = r.Header["Cookie"]
	s.mux.ServeHTTP(page, get)
	return page
}

// stampForms gives the forms of a page their stamps.
func (s *server) stampForms(r *http.Request, page []byte) []byte {
	if !pageform.Edits(page) || r.Context().Value(rereading{}) != nil {
		return page
	}
	from := pageform.Source{Page: s.ownAddress(r.URL.RequestURI()), At: time.Now()}
	if r.Method != http.MethodPost {
		return pageform.Stamp(page, page, from, nil)
	}
	// The answer to a form may show what was typed, and the stamps must say what is stored.
	from.Page = s.referrer(r)
	if sent, stamped := pageform.SourceOf(r.PostForm); stamped {
		from.Page = sent.Page
	}
	return pageform.Stamp(page, s.reread(r, from.Page).Bytes(), from, r.PostForm)
}

// mergeEdits replaces the fields of a stamped form that its sender has not touched with their present values. It
// returns false if it has answered with a conflict instead.
func (s *server) mergeEdits(w http.ResponseWriter, r *http.Request, actor iam.Actor) (merged bool, _ error) {
	if err := readEdits(r); err != nil {
		return false, errs.Wrap(errs.Invalid, err, "This form is too large, or cannot be read. Send less, or use the command line.")
	}
	from, stamped := pageform.SourceOf(r.PostForm)
	if !stamped {
		return true, nil
	}
	now := pageform.Source{Page: from.Page, At: time.Now()}
	stored := s.reread(r, from.Page)
	switch {
	case stored.status >= http.StatusInternalServerError, stored.status == http.StatusTooManyRequests:
		return false, errs.E(errs.Unavailable, "Nothing was saved, because the present values cannot be read.")
	case stored.status != http.StatusOK:
		return false, errs.E(errs.Conflict, "Nothing was saved: what this form is about was deleted, or you may no longer see it.")
	}
	conflict := pageform.Merge(r.PostForm, stored.Bytes())
	if conflict == nil {
		r.Form = nil // ParseForm makes it again, from the merged values
		return true, r.ParseForm()
	}
	page := conflict.Show(stored.Bytes(), r.PostForm, s.whoChanged(r, actor, from))
	writePage(w, http.StatusConflict, pageform.Stamp(page, stored.Bytes(), now, nil))
	return false, nil
}

// readEdits reads the form of a request, unless that is an upload, whose handler reads it.
func readEdits(r *http.Request) error {
	switch kind := r.Header.Get("Content-Type"); {
	case r.Method != http.MethodPost:
	case strings.HasPrefix(kind, "application/x-www-form-urlencoded"):
		return r.ParseForm()
	case strings.HasPrefix(kind, "multipart/form-data") && r.URL.Path == brandPath:
		return r.ParseMultipartForm(formAt(brandPath).limit)
	}
	return nil
}

// whoChanged names the author of the latest audit record about an item that the form or its address names, among the records
// since the form was shown. Whoever may edit an item may know that name. Without such a record, it returns "Somebody".
func (s *server) whoChanged(r *http.Request, actor iam.Actor, from pageform.Source) string {
	const unknown = "Somebody"
	f, err := s.frame(r, actor)
	if err != nil {
		return unknown
	}
	scope := audit.Scope{Org: f.Org.ID}
	if r.FormValue("org") == "" && actor.Admin {
		scope.Org = ""
	}
	records, _, err := s.Audit.Search(r.Context(), scope, audit.Filter{From: from.At}, audit.Page{Limit: maxRecords})
	if err != nil {
		return unknown
	}
	names := namesIn(from.Page)
	for _, record := range records {
		switch kind, _, _ := strings.Cut(record.Actor, ":"); {
		case !slices.Contains(names, record.Target):
		case record.Action == "signin": // its target is the member, who has changed nothing
		case record.Actor == actor.Principal.String():
			return "You, in another window or program,"
		case kind == "person" || kind == "application":
			return s.namer(r.Context(), actor, f).principal(record.Actor)
		}
	}
	return unknown
}

// namesIn returns the names that an address may refer to. The person has just been shown its page, and so may see those items.
func namesIn(address string) []string {
	u, _ := url.Parse(address) // it has been rendered
	query := u.Query()
	names := []string{u.Path[strings.LastIndexByte(u.Path, '/')+1:], query.Get("type") + ":" + query.Get("id")}
	for _, key := range []string{"name", "id", "type", "group"} {
		names = append(names, query.Get(key))
	}
	if len(query) == 1 {
		names = append(names, query.Get("org"))
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
