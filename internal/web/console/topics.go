package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
)

// A topicTreePage shows a live tree of topics. Its script subscribes as the person who views the page, so the
// broker decides which messages it gets.
type topicTreePage struct {
	frame
	Filter  string // given instead of the usual ones
	Filters []string
}

// watsonFilters lists the subscriptions that each permission allows in an iot-2 organisation, which has no "#".
var watsonFilters = []struct {
	needs  rbac.Permission
	filter string
}{
	{rbac.EventReceive, "iot-2/type/+/id/+/evt/+/fmt/+"},
	{rbac.EventReceive, "iot-2/type/+/id/+/intf/+/evt/state"},
	{rbac.EventReceive, "iot-2/type/+/id/+/err/data"},
	{rbac.EventReceive, "iot-2/type/+/id/+/alarm"},
	{rbac.CommandReceive, "iot-2/type/+/id/+/cmd/+/fmt/+"},
	{rbac.MonitorReceive, "iot-2/type/+/id/+/mon"},
}

// receivableFilters returns the widest subscriptions that the person may make.
func (f frame) receivableFilters() []string {
	ofMapped := len(f.topics.Mapped()) > 0 && f.may.Has(rbac.EventReceive)
	if f.Org.OwnTopics && f.mayForAll.Has(rbac.EventReceive) || ofMapped {
		return []string{"#"}
	}
	if f.topics.Standard().Empty() {
		return nil
	}
	var filters []string
	for _, x := range watsonFilters {
		if f.may.Has(x.needs) {
			filters = append(filters, x.filter)
		}
	}
	return filters
}

// Publishable returns a regular expression for the topics on which the page offers to publish,
// or "" if there are none. The broker decides about each message.
func (p topicTreePage) Publishable() string {
	if p.MayDeleteRetained() { // which is publishing on free topics
		return `^(?!\$SYS/broker/)`
	}
	var kinds []string
	if p.may.Has(rbac.EventPublish) {
		kinds = append(kinds, "evt")
	}
	if p.may.Has(rbac.CommandPublish) {
		kinds = append(kinds, "cmd")
	}
	if p.topics.Standard().Empty() || len(kinds) == 0 {
		return ""
	}
	return "^iot-2/type/[^/]+/id/[^/]+/(" + strings.Join(kinds, "|") + ")/"
}

func (s *server) topicTree(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	p := topicTreePage{frame: f, Filter: strings.TrimSpace(r.FormValue("filter")), Filters: f.receivableFilters()}
	if len(p.Filters) == 0 {
		return errs.E(errs.Denied, "You need a role that may receive this organisation's messages.")
	}
	if p.Filter != "" {
		if _, err := topic.ParseFilter(p.Filter); err != nil {
			return errs.E(errs.Invalid, "The topic filter is not valid: %s.", errs.Message(err))
		}
		p.Filters = []string{p.Filter}
	}
	return s.render(w, r, http.StatusOK, "topics.html", p)
}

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
