package console

import (
	"net/http"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// spans are the days that the page about policies can look back.
var spans = []int{1, 7, 30, 90}

// A compliancePage shows how devices comply with the policies of an organisation, and
// whom its rules refused.
type compliancePage struct {
	frame
	Days            int
	Spans           []int
	Rows            []complianceRow
	Policy, Network int64                // refused in total
	Devices         []records.DeviceName // that do not comply
	Pages           pager
}

// A complianceRow is one device type or, without a name, all that is no device.
type complianceRow struct {
	networks.Compliance
	Refused networks.RefusedConnects
}

func (s *server) compliance(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	ctx, q := r.Context(), r.URL.Query()
	p := compliancePage{Days: 7, Spans: spans}
	if text := q.Get("days"); text != "" {
		if p.Days, err = strconv.Atoi(text); err != nil || p.Days < 1 || p.Days > 90 {
			return errs.E(errs.Invalid, "days must be 1 to 90")
		}
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	types, err := s.registry.Networks.Compliance(ctx, actor, p.Org.ID, networks.Policies{})
	if err != nil {
		return err
	}
	lacking, next, err := s.registry.Networks.NonCompliant(ctx, actor, p.Org.ID, iam.Page{Limit: devicesPerPage, After: q.Get("after")})
	if err != nil {
		return err
	}
	p.Devices, p.Pages = lacking, pageAfter(r, next)
	now := time.Now()
	refused, err := s.registry.Networks.RefusedConnects(ctx, actor, p.Org.ID, now.AddDate(0, 0, -p.Days), now)
	if err != nil {
		return err
	}
	of := map[string]networks.RefusedConnects{}
	for _, x := range refused {
		of[x.Type] = x
		p.Policy += x.Policy
		p.Network += x.Network
	}
	for _, c := range types {
		p.Rows = append(p.Rows, complianceRow{c, of[c.Type]})
		delete(of, c.Type)
	}
	for _, x := range refused { // of types that are gone, and of what is no device
		if _, left := of[x.Type]; left {
			p.Rows = append(p.Rows, complianceRow{networks.Compliance{Type: x.Type}, x})
		}
	}
	return s.render(w, r, http.StatusOK, "compliance.html", p)
}
