package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

const (
	devicesPerPage = 50
	maxChoices     = 200 // in a list to choose from; beyond that names are typed
)

// pageAfter leads through the list that r asks for.
func pageAfter(r *http.Request, next string) (p pager) {
	q := r.URL.Query()
	if q.Get("after") != "" {
		q.Del("after")
		p.First = r.URL.Path + "?" + q.Encode()
	}
	if next != "" {
		q.Set("after", next)
		p.Next = r.URL.Path + "?" + q.Encode()
	}
	return p
}

func nameOf(g records.Group) string {
	if g.Name != "" {
		return g.Name
	}
	return g.ID
}

// typeChoices returns the device types to choose from; none: they are too many, or not for
// the person to see.
func (s *server) typeChoices(r *http.Request, actor iam.Actor, f frame) (all []choice, err error) {
	if !f.May("type:read") || f.Customer() {
		return nil, nil
	}
	types, more, err := s.registry.Devices.DeviceTypes(r.Context(), actor, f.Org.ID, devices.TypeFilter{}, iam.Page{Limit: maxChoices})
	if err != nil || more != "" {
		return nil, err
	}
	for _, t := range types {
		all = append(all, choice{t.ID, t.ID})
	}
	return all, nil
}
