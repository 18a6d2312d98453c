package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A broadcastsPage sends a command to many devices, and shows how far the earlier ones have come.
type broadcastsPage struct {
	frame
	said
	Broadcasts []command.Broadcast
	Form       []input
	Pages      pager
	Address    string
}

func (s *server) broadcasts(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showBroadcasts(w, r, actor, said{})
}

func (s *server) showBroadcasts(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := broadcastsPage{said: what}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	after := r.FormValue("after")
	all, next, err := s.Commands.Broadcasts(r.Context(), actor, p.Org.ID, iam.Page{Limit: 20, After: after})
	if err != nil {
		return err
	}
	const path = "/devices/jobs/commands"
	p.Broadcasts, p.Pages, p.Address = all, pagerAfter(r, next, pageOf(path, p.Org.ID)), pageOf(path, p.Org.ID, "after", after)
	where := conditionInput("")
	where.Example = `firmware != "2.4.0"`
	devices := commandedDevices.input("Devices", "")
	devices.Optional = true // a condition is enough
	p.Form = refill(r, foldNamed([]input{devices, {Name: "name", Label: "Command", Max: 64}, payloadInput(), where, formatInput()}, "format")...)
	return s.render(w, r, p.status(), "broadcasts.html", p)
}

// changeBroadcasts starts a broadcast, or cancels one.
func (s *server) changeBroadcasts(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	if id := posted(r, "cancel"); id != "" {
		_, err = s.Commands.CancelBroadcast(r.Context(), actor, org.ID, id)
	} else {
		err = s.startBroadcast(r, actor, org.ID)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showBroadcasts, said{})
	}
	return redirect(w, r, pageOf("/devices/jobs/commands", org.ID))
}

// commandedDevices is the field for the devices that get a command.
var commandedDevices = deviceField{Name: "devices", Devices: maxConditionDevices, Groups: 1, Type: true}

func (s *server) startBroadcast(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	chosen, err := s.postedDevices(r, actor, commandedDevices)
	if err != nil {
		return err
	}
	named := deviceChoice{Devices: chosen.Devices}
	_, err = s.Commands.StartBroadcast(r.Context(), actor, org, command.Request{
		Group: chosen.Group(), Type: chosen.Type, Where: named.condition(posted(r, "where")), Name: posted(r, "name"),
		Payload: []byte(strings.ReplaceAll(posted(r, "payload"), "\r\n", "\n")), Format: posted(r, "format"),
	})
	return err
}
