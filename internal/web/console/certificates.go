package console

import (
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A certificatesPage shows how long certificates of devices are good, and which were
// not renewed in time.
type certificatesPage struct {
	frame
	Types []certificates.CertificateStanding
	Late  []certificates.Ending
	Next  string // the address of the next page
	Now   time.Time
	Wrong string // why something was not done
	Done  string

	Registered registeredList
}

func (s *server) certificates(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showCertificates(w, r, actor, certificatesPage{})
}

// showCertificates completes p and shows it.
func (s *server) showCertificates(w http.ResponseWriter, r *http.Request, actor iam.Actor, p certificatesPage) error {
	ctx := r.Context()
	var err error
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Now = time.Now()
	if p.Types, err = s.registry.Certificates.CertificateStandings(ctx, actor, p.Org.ID); err != nil {
		return err
	}
	var next string
	late := certificates.EndingFilter{Within: 90 * 24 * time.Hour, Late: true}
	if p.Late, next, err = s.registry.Certificates.EndingCertificates(ctx, actor, p.Org.ID, late, iam.Page{After: r.URL.Query().Get("after")}); err != nil {
		return err
	}
	if next != "" {
		p.Next = "/certificates?" + url.Values{"org": {string(p.Org.ID)}, "after": {next}}.Encode()
	}
	if p.MayForAll("device:read") {
		p.Registered, err = s.registeredCertificates(r, actor, p.Org.ID)
		if code := errs.CodeOf(err); code == errs.Invalid || code == errs.NotFound {
			p.Wrong = errs.Message(err)
		} else if err != nil {
			return err
		}
	}
	p.Done = newSaid(r).Done
	status := http.StatusOK
	if p.Wrong != "" {
		status = http.StatusUnprocessableEntity
	}
	return s.render(w, r, status, "certificates.html", p)
}

// setCertificateHours sets how long certificates of a device type are good.
func (s *server) setCertificateHours(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	hours, err := typedInt("hours", posted(r, "hours"))
	if err == nil {
		_, err = s.registry.Devices.SetCertificateHours(r.Context(), actor, org.ID, r.PostFormValue("type"), hours)
	}
	switch errs.CodeOf(err) {
	case errs.Invalid, errs.Denied, errs.NotFound:
		return s.showCertificates(w, r, actor, certificatesPage{Wrong: errs.Message(err)})
	}
	if err != nil {
		return err
	}
	return redirect(w, r, "/certificates?org="+string(org.ID))
}
