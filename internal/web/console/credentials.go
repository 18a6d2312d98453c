package console

import (
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A credentialsPage reports on the tokens of an organisation.
type credentialsPage struct {
	frame
	Show  string // the choice that is shown
	Items []credentials.Credential
	Next  string // the address of the next page
	Now   time.Time
}

// Choices are the reports there are to choose from.
func (credentialsPage) Choices() [][2]string {
	return [][2]string{{"", "All"}, {"old", "Older than 90 days"}, {"unused", "Not used for 90 days"}, {"never", "Never used"},
		{"ending", "Expiring within 30 days"}, {"two", "In rotation"}}
}

// Days is for how many days something is there.
func (p credentialsPage) Days(t time.Time) int { return int(p.Now.Sub(t) / (24 * time.Hour)) }

// credentials shows how old tokens are, when they end and when they were used.
func (s *server) credentials(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	ctx := r.Context()
	q := r.URL.Query()
	p := credentialsPage{Now: time.Now(), Show: q.Get("show")}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	const day = 24 * time.Hour
	f := map[string]credentials.CredentialFilter{"old": {OlderThan: 90 * day}, "unused": {Unused: 90 * day}, "never": {Never: true},
		"ending": {Ending: 30 * day}, "two": {Two: true}}[p.Show]
	var next string
	if p.Items, next, err = s.registry.Credentials.Credentials(ctx, actor, p.Org.ID, f, iam.Page{After: q.Get("after")}); err != nil {
		return err
	}
	if next != "" {
		p.Next = "/credentials?" + url.Values{"org": {string(p.Org.ID)}, "show": {p.Show}, "after": {next}}.Encode()
	}
	return s.render(w, r, http.StatusOK, "credentials.html", p)
}

// PageOf returns the page on which a holder's token is replaced.
func (p credentialsPage) PageOf(holder auth.Principal) string {
	switch holder.Kind {
	case auth.Application:
		return pageOf("/keys/one", p.Org.ID, "key", holder.ID)
	case auth.User:
		return pageOf("/users/one", p.Org.ID, "name", holder.ID)
	default:
		typ, id := holder.TypeAndID()
		return pageOf("/devices/one", p.Org.ID, "type", typ, "id", id)
	}
}
