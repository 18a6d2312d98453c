package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// maxOffered is how many matches a picker shows.
const maxOffered = 50

// A devicePicker is a list of devices to tick, with a search: part "device picker". Its form gets each as "pick", with TYPE:ID.
type devicePicker struct {
	Org   auth.OrgID
	Ticks []tick // those that are ticked, and then the matches
	Note  string
}

func (s *server) newPicker(r *http.Request, actor iam.Actor, org auth.OrgID) (devicePicker, error) {
	q := inventory.Query{Filter: inventory.Filter{Search: r.FormValue("find")}, Page: iam.Page{Limit: maxOffered}}
	p, picked := devicePicker{Org: org}, r.Form["pick"]
	for _, name := range picked {
		d := records.SplitName(name)
		p.Ticks = append(p.Ticks, tick{"pick", name, d.ID + " (" + d.Type + ")", true})
	}
	found, err := s.Inventory.Find(r.Context(), actor, org, q)
	for _, d := range found.Rows {
		if name := d.Type + ":" + d.ID; !slices.Contains(picked, name) {
			p.Ticks = append(p.Ticks, tick{"pick", name, d.ID + " (" + d.Type + ") " + safetext.Ellipsis(d.Info.Description, 60), false})
		}
	}
	switch {
	case errs.CodeOf(err) == errs.Invalid:
		p.Note = sentence(errs.Message(err))
		return p, nil
	case found.Next != "":
		p.Note = "There are more. Search for them; your ticks stay."
	case len(found.Rows) == 0:
		p.Note = "No device matches."
	}
	return p, optional(err)
}

// searchPicker answers a picker's search.
func (s *server) searchPicker(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	p, err := s.newPicker(r, actor, org.ID)
	if err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "picker.html", p)
}

// typedDevices reads a list of devices. An id needs its type only if several types have it.
func (s *server) typedDevices(ctx context.Context, actor iam.Actor, org auth.OrgID, text string) ([]records.DeviceName, error) {
	words := strings.Fields(strings.NewReplacer(",", " ", ";", " ").Replace(text))
	var bad iam.Mistakes
	lookups := 0
	for i, id := range words {
		if strings.Contains(id, ":") || auth.CheckDeviceID("name", id) != nil {
			continue
		}
		if lookups++; lookups > maxOffered {
			return nil, errs.E(errs.Invalid, "devices may have %d names without a type; write the others as type:name", maxOffered)
		}
		q := inventory.Query{Filter: inventory.Filter{Where: `id = "` + id + `"`}, Page: iam.Page{Limit: 2}}
		found, err := s.Inventory.Find(ctx, actor, org, q)
		switch {
		case err != nil:
			return nil, err
		case len(found.Rows) == 0:
			bad.Add(errs.E(errs.Invalid, "devices: %q is not a device", id))
		case len(found.Rows) > 1:
			bad.Add(errs.E(errs.Invalid, "devices: several are called %q, so write it as %s:%s", id, found.Rows[0].Type, id))
		default:
			words[i] = found.Rows[0].Type + ":" + id
		}
	}
	if err := bad.Err(); err != nil {
		return nil, err
	}
	return deviceNames(strings.Join(words, " "))
}
