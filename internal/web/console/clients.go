package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/usage"
)

// A clientsPage lists MQTT connections and sessions.
type clientsPage struct {
	frame
	said
	Search, Show input
	Clients      []clientRow
	Pages        pager
}

type clientRow struct {
	brokeradmin.Client
	Name, Identity         string // safe to show
	Page                   string // of the device; empty for other clients
	Details                string // the client's own page
	MayDisconnect, MayDrop bool
}

func newClientRow(f frame, actor iam.Actor, c brokeradmin.Client) clientRow {
	may := access.MayDisconnectKind(f.may, c.Who.Kind)
	row := clientRow{
		Client: c, Name: visible(topic.Clip(c.ClientID)), Identity: visible(c.Who.ID), Details: addressOfClient(c),
		MayDisconnect: may && c.Connected, MayDrop: may && c.Persistent && f.mayForAll.Has(rbac.OrgWrite),
	}
	switch {
	case c.Who.Kind == auth.Device || c.Who.Kind == auth.Gateway:
		typ, id := c.Who.TypeAndID()
		row.Page = pageOf("/devices/one", f.Org.ID, "type", typ, "id", id)
	case c.Who.Kind == auth.Person && c.Who.ID == actor.Principal.ID:
		row.Identity = f.Person
	}
	return row
}

// principalWords names a principal within its organisation.
func principalWords(p auth.Principal) string { return visible(p.ID) + " (" + p.Kind.String() + ")" }

func (s *server) clients(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) error {
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	search, show, after := r.FormValue("search"), r.FormValue("show"), r.FormValue("after")
	query := brokeradmin.ClientQuery{Search: search, Offline: show == "all"}
	page, next, err := s.Broker.ListClients(r.Context(), actor, f.Org.ID, query, iam.Page{After: after})
	if err != nil {
		return err
	}
	p := clientsPage{
		frame: f, said: what,
		Search: input{Name: "search", Label: "Client id, name or address", Value: search, Optional: true},
		Show:   input{Name: "show", Label: "Show", Value: show, Choices: []choice{{"", "Connected clients"}, {"all", "Offline sessions too"}}},
	}
	for _, c := range page {
		p.Clients = append(p.Clients, newClientRow(f, actor, c))
	}
	p.Pages = pagerOf(after, next, "/clients", f.Org.ID, "search", search, "show", show)
	return s.render(w, r, p.status(), "clients.html", p)
}

func (s *server) disconnectClient(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	which := brokeradmin.Disconnection{ID: posted(r, "id"), DropSession: posted(r, "do") == "drop"}
	result, err := s.Broker.Disconnect(r.Context(), actor, f.Org.ID, which)
	if err != nil {
		return showRefusal(w, r, actor, err, s.clients, said{})
	}
	outcome := "client-disconnected"
	if result.SessionDropped {
		outcome = "session-dropped"
	}
	back := pageOf("/clients", f.Org.ID, "search", posted(r, "search"), "show", posted(r, "show"), "done", outcome)
	return redirect(w, r, back)
}

// A statsPage shows the statistics that MQTT clients get below $SYS.
type statsPage struct {
	frame
	Stats []brokeradmin.Stat
	Now   *usage.Moment // nil: the server records no usage
}

func (s *server) brokerStats(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	stats, err := s.Broker.Stats(r.Context(), actor, f.Org.ID)
	if err != nil {
		return err
	}
	p := statsPage{frame: f, Stats: stats}
	now, err := s.UsageLog.Present(r.Context(), actor, f.Org.ID)
	if err != nil {
		return err
	}
	p.Now = &now
	return s.render(w, r, http.StatusOK, "stats.html", p)
}
