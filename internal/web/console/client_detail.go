package console

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// maxLinkedClientID bounds the client identifier in an address. A longer one is found by its session's id.
const maxLinkedClientID = 512

// addressOfClient returns the page of a client.
func addressOfClient(c brokeradmin.Client) string {
	if len(c.ClientID) > maxLinkedClientID {
		return pageOf("/clients/one", c.Who.Org, "id", c.ID)
	}
	return pageOf("/clients/one", c.Who.Org, "id", c.ID, "principal", c.Who.String(), "client", c.ClientID)
}

// A clientPage shows one MQTT client.
type clientPage struct {
	frame
	Row           *clientRow // nil: there is no such client now
	Detail        brokeradmin.ClientDetail
	Expiry        string // of a persistent session; empty if it does not expire
	Traffic       []trafficRow
	Subscriptions []subscriptionRow
	Pages         pager
}

type trafficRow struct {
	Direction             string
	Messages, Bytes       int64
	MessageRate, ByteRate float64
}

type subscriptionRow struct {
	Filter, Group, Options string // safe to show
	QoS                    byte
}

func newSubscriptionRow(s engine.Subscription) subscriptionRow {
	var options []string
	if s.NoLocal {
		options = append(options, "no local")
	}
	if s.RetainAsPublished {
		options = append(options, "retain as published")
	}
	if s.ID != 0 {
		options = append(options, fmt.Sprint("identifier ", s.ID))
	}
	return subscriptionRow{Filter: visible(s.Filter.String()), Group: visible(s.Group), Options: strings.Join(options, ", "), QoS: s.QoS}
}

func newTrafficRow(d brokeradmin.ClientDetail, direction string, t brokeradmin.Throughput) trafficRow {
	return trafficRow{
		Direction: direction, Messages: int64(t.Total.Messages), Bytes: int64(t.Total.Bytes),
		MessageRate: d.PerSecond(t.Recent.Messages), ByteRate: d.PerSecond(t.Recent.Bytes),
	}
}

// expiryWords writes a duration in the largest unit that is exact.
func expiryWords(d time.Duration) string {
	switch {
	case d == engine.Forever:
		return ""
	case d > 24*time.Hour && d%(24*time.Hour) == 0:
		return grouped(int64(d.Hours())/24) + " days"
	case d%time.Hour == 0:
		return grouped(int64(d.Hours())) + " h"
	}
	return grouped(int64(d.Seconds())) + " s"
}

func (s *server) oneClient(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	name := brokeradmin.ClientName{ID: r.FormValue("id"), ClientID: r.FormValue("client"), Principal: r.FormValue("principal")}
	if name == (brokeradmin.ClientName{}) {
		return leadTo(w, r, "/clients", f.Org.ID, "")
	}
	after := r.FormValue("after")
	d, err := s.Broker.InspectClient(r.Context(), actor, f.Org.ID, name, iam.Page{After: after})
	if err != nil {
		switch errs.CodeOf(err) {
		case errs.NotFound: // clients come and go, so a link to one is often out of date
			return s.render(w, r, http.StatusOK, "client.html", clientPage{frame: f})
		case errs.Conflict:
			search := cmp.Or(name.ClientID, records.ParseLogged(name.Principal).ID)
			return redirect(w, r, pageOf("/clients", f.Org.ID, "search", search, "show", "all"))
		}
		return err
	}
	p := clientPage{frame: f, Row: new(newClientRow(f, actor, d.Client)), Detail: d, Expiry: expiryWords(d.Expiry)}
	if c := d.Connection; c != nil {
		p.Traffic = []trafficRow{newTrafficRow(d, "From the client", c.From), newTrafficRow(d, "To the client", c.To)}
	}
	for _, sub := range d.Filters {
		p.Subscriptions = append(p.Subscriptions, newSubscriptionRow(sub))
	}
	p.Pages = pagerOf(after, d.Next, "/clients/one", f.Org.ID, "id", name.ID, "principal", name.Principal, "client", name.ClientID)
	return s.render(w, r, http.StatusOK, "client.html", p)
}

// Policy returns what the queue of a persistent session does when it is full.
func (p clientPage) Policy() string { return queueadmin.Policy(*p.Detail.Queue.Stored) }
