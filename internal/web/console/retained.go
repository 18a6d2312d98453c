package console

import (
	"encoding/hex"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// How much of a payload a page shows, in bytes.
const (
	maxShownText   = 64 << 10
	maxShownBinary = 4 << 10
)

// A retainedPage lists retained messages.
type retainedPage struct {
	frame
	said
	Filter   input
	Messages []retainedRow
	Pages    pager
	Asking   bool // whether to delete Count messages
	Count    int
}

type retainedRow struct {
	engine.RetainedInfo
	Name, Publisher string // safe to show
	Address         string // of its own page
}

func newRetainedRow(f frame, info engine.RetainedInfo) retainedRow {
	name := info.Topic.String()
	address := pageOf("/retained/message", f.Org.ID, "topic", name)
	return retainedRow{RetainedInfo: info, Name: visible(name), Publisher: principalWords(info.From), Address: address}
}

// MayDeleteRetained reports whether to offer deleting retained messages.
func (f frame) MayDeleteRetained() bool {
	return f.Org.OwnTopics && f.mayForAll.Covers(rbac.Of(rbac.EventPublish, rbac.CommandPublish))
}

func (s *server) retained(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) error {
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	filter, after := r.FormValue("filter"), r.FormValue("after")
	if filter == "" {
		filter = "#"
	}
	p := retainedPage{frame: f, said: what, Filter: input{Name: "filter", Label: "Topic filter", Value: filter, Max: 2048}}
	page, next, err := s.Broker.ListRetained(r.Context(), actor, f.Org.ID, filter, iam.Page{After: after})
	if errs.CodeOf(err) == errs.Invalid {
		p.Wrong = errs.Message(err)
	} else if err != nil {
		return err
	}
	for _, info := range page {
		p.Messages = append(p.Messages, newRetainedRow(f, info))
	}
	p.Pages = pagerOf(after, next, "/retained", f.Org.ID, "filter", filter)
	if len(page) > 0 && r.FormValue("ask") == "delete" {
		p.Count, err = s.Broker.DeleteRetained(r.Context(), actor, f.Org.ID, filter, true)
		p.Asking = err == nil
		if err := p.refused(err); err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "retained.html", p)
}

// deleteRetained shows the result without a redirect, because that cannot carry the count.
func (s *server) deleteRetained(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	var what said
	n, err := s.Broker.DeleteRetained(r.Context(), actor, f.Org.ID, r.PostFormValue("filter"), false)
	if err == nil {
		what.Done = "Retained messages deleted: " + grouped(n)
		r.Form.Del("filter")
	}
	return showRefusal(w, r, actor, err, s.retained, what)
}

// A retainedMessagePage shows one retained message.
type retainedMessagePage struct {
	frame
	Download        string // the address of the whole payload
	Message         retainedRow
	Payload         string
	Binary, Clipped bool
}

func (s *server) retainedMessage(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	if r.FormValue("topic") == "" {
		return leadTo(w, r, "/retained", f.Org.ID, "")
	}
	m, err := s.Broker.Retained(r.Context(), actor, f.Org.ID, r.FormValue("topic"))
	if err != nil {
		return err
	}
	if r.Form.Has("download") {
		file := &download{w: w, name: "payload.bin", contentType: "application/octet-stream"}
		_, err := file.Write(m.Payload)
		return s.endDownload(r, file, err)
	}
	p := retainedMessagePage{frame: f, Message: newRetainedRow(f, m.Info())}
	p.Download = pageOf(r.URL.Path, f.Org.ID, "topic", r.FormValue("topic"), "download", "yes")
	text := strings.ReplaceAll(string(m.Payload), "\r\n", "\n")
	p.Binary = !safetext.IsMultiline(text, utf8.RuneCountInString(text))
	if p.Binary {
		p.Payload, p.Clipped = hex.Dump(m.Payload[:min(len(m.Payload), maxShownBinary)]), len(m.Payload) > maxShownBinary
	} else {
		p.Payload, p.Clipped = strings.ToValidUTF8(text[:min(len(text), maxShownText)], ""), len(text) > maxShownText
	}
	return s.render(w, r, http.StatusOK, "retained_message.html", p)
}

// ShortName returns as much of the topic as fits a row of the list.
func (r retainedRow) ShortName() string { return safetext.Ellipsis(r.Name, 200) }
