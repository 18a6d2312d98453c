package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
)

// A receiversPage says who gets a message on a topic.
type receiversPage struct {
	frame
	said
	Topic input
	Found *brokeradmin.Receivers // nil until a valid topic is given
	Rows  []receiverRow
	Pages pager
}

type receiverRow struct {
	brokeradmin.Receiver
	Row   clientRow
	Sub   subscriptionRow
	State string // of its badge
}

var outcomeStates = map[brokeradmin.Outcome]string{
	brokeradmin.Delivered:   "good",
	brokeradmin.Shared:      "good",
	brokeradmin.Queued:      "wait",
	brokeradmin.Conditional: "wait",
	brokeradmin.Blocked:     "bad",
	brokeradmin.Standby:     "off",
	brokeradmin.Missed:      "off",
	brokeradmin.Withheld:    "bad",
	brokeradmin.Full:        "bad",
}

func (s *server) receivers(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	name, after := r.FormValue("topic"), r.FormValue("after")
	p := receiversPage{frame: f, Topic: input{Name: "topic", Label: "Topic", Value: name, Max: 2048}}
	found, err := s.Broker.Receivers(r.Context(), actor, f.Org.ID, name, iam.Page{After: after})
	switch {
	case err == nil:
		p.Found = &found
	case errs.CodeOf(err) != errs.Invalid:
		return err
	case name != "":
		p.Wrong = errs.Message(err)
	}
	for _, x := range found.Items {
		row := receiverRow{Receiver: x, Row: newClientRow(f, actor, x.Client), Sub: newSubscriptionRow(x.Subscription), State: outcomeStates[x.Outcome]}
		p.Rows = append(p.Rows, row)
	}
	p.Pages = pagerOf(after, found.Next, "/clients/receivers", f.Org.ID, "topic", name)
	return s.render(w, r, p.status(), "receivers.html", p)
}
