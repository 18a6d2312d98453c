package console

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

type artifactsPage struct {
	frame
	said
	Artifacts   []artifact.Artifact
	Uploads     []artifact.Upload
	Unsigned    bool
	RootWarning string
	Tokens      []artifact.DownloadToken
	Downloads   []artifact.Download
	Pager       pager
	TokenForm   []input
	GatewayForm []input
	Link        shown // with the token that was just made
}

func (s *server) showArtifacts(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) error {
	return s.renderArtifacts(w, r, actor, artifactsPage{said: what})
}

func (s *server) renderArtifacts(w http.ResponseWriter, r *http.Request, actor iam.Actor, p artifactsPage) (err error) {
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	ctx, org := r.Context(), p.Org.ID
	if p.Artifacts, err = s.Artifacts.List(ctx, actor, org, ""); err != nil {
		return err
	}
	root, err := s.Artifacts.RootStatus(ctx, actor, org)
	if err != nil {
		return err
	}
	p.RootWarning = root.Warning(time.Now())
	p.Unsigned = root.Version == 0 && len(p.Artifacts) > 0 && p.RootWarning == ""
	if p.Uploads, err = s.Artifacts.Uploads(ctx, actor, org); err != nil {
		return err
	}
	if p.Tokens, err = s.Artifacts.Tokens(ctx, actor, org); err != nil {
		return err
	}
	var next string
	if p.Downloads, next, err = s.Artifacts.Downloads(ctx, actor, org, "", "", iam.Page{Limit: 25, After: r.FormValue("after")}); err != nil {
		return err
	}
	p.Pager = pagerAfter(r, next, pageOf("/artifacts", org))
	p.TokenForm = refill(r, input{Name: "label", Label: "For whom", Max: 100, Optional: true},
		input{Name: "names", Label: "Artifacts", Example: "pump-*@2.*", Hint: "For all files, write *."},
		input{Name: "downloads", Label: "Downloads", Type: "whole", Optional: true}, input{Name: "until", Label: "Last day", Type: "date", Optional: true})
	p.GatewayForm = refill(r, input{Name: "gateway_label", Label: "Purpose", Max: 100, Optional: true},
		gatewayTokenDevices.optional("Devices", "", allDevices),
		input{Name: "gateway_until", Label: "Valid until", Type: "date", Optional: true})
	return s.render(w, r, p.status(), "artifacts.html", p)
}

func (s *server) changeArtifacts(r *http.Request, actor iam.Actor, org auth.OrgID) (err error) {
	name, version := artifact.Split(posted(r, "artifact"))
	switch ctx := r.Context(); posted(r, "do") {
	case "quarantine":
		_, err = s.Artifacts.Quarantine(ctx, actor, org, name, version, posted(r, "reason"))
	case "release":
		_, err = s.Artifacts.Release(ctx, actor, org, name, version)
	case "delete":
		err = s.Artifacts.Delete(ctx, actor, org, name, version)
	case "cancel":
		err = s.Artifacts.CancelUpload(ctx, actor, org, posted(r, "upload"))
	default:
		err = s.Artifacts.DeleteToken(ctx, actor, org, posted(r, "token"))
	}
	return err
}

// Quarantine returns the button that asks for a reason.
func (p artifactsPage) Quarantine(x artifact.Artifact) (confirm, error) {
	c, err := newConfirm("Quarantine", "Its downloads and rollouts stop at once.", "Quarantine it", "/artifacts",
		"org", p.Org.ID, "do", "quarantine", "artifact", x)
	c.Inputs = []input{{Name: "reason", Label: "Reason", Max: 200, Optional: true}}
	return c, err
}

// gatewayTokenDevices is the field for the devices that may use a gateway token.
var gatewayTokenDevices = deviceField{Name: "devices", Groups: 1, Type: true, All: true}

func (s *server) postedTerms(r *http.Request, actor iam.Actor) (t artifact.TokenTerms, err error) {
	chosen, err := s.postedDevices(r, actor, gatewayTokenDevices)
	if err != nil {
		return t, err
	}
	t.Label, t.Names = cmp.Or(posted(r, "label"), posted(r, "gateway_label")), posted(r, "names")
	t.Gateway, t.Group, t.DeviceType = posted(r, "gateway") != "", chosen.Group(), chosen.Type
	if text := posted(r, "downloads"); text != "" {
		downloads, err := typedInt("downloads", text)
		t.MaxDownloads = int64(downloads)
		if err != nil || downloads < 1 {
			return t, errs.E(errs.Invalid, "downloads must be 1 or more, or empty for no limit")
		}
	}
	if text := cmp.Or(posted(r, "until"), posted(r, "gateway_until")); text != "" {
		end, err := endOfDay(r, "the last day", text)
		if err != nil {
			return t, err
		}
		t.Expires = end.Add(-time.Second)
	}
	return t, nil
}

func (s *server) createDownloadToken(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	var p artifactsPage
	terms, err := s.postedTerms(r, actor)
	if err == nil {
		_, token, failed := s.Artifacts.CreateToken(r.Context(), actor, f.Org.ID, terms)
		err = failed
		if err == nil && terms.Gateway {
			p.Link = shown{"The gateway token is shown only this once", token.Reveal()}
		} else if err == nil {
			p.Link = shown{"The link is shown only this once", "https://" + r.Host + "/ota/" + string(f.Org.ID) + "/files/NAME/VERSION?token=" + token.Reveal()}
		}
	}
	return showRefusal(w, r, actor, err, s.renderArtifacts, p)
}

// uploadPath is a path whose body is a file, and is not bound by maxBody.
const uploadPath = "/artifacts/upload"

// startUpload tells assets/upload.js at which byte the upload of a file continues.
func (s *server) startUpload(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	q := r.URL.Query()
	size, _ := strconv.ParseInt(q.Get("size"), 10, 64) // StartUpload refuses 0
	file := artifact.UploadFile{Name: q.Get("name"), Version: q.Get("version"), Size: size, SHA256: q.Get("sha256")}
	u, err := s.Artifacts.StartUpload(r.Context(), actor, org.ID, file)
	if err != nil {
		return refuseUpload(w, err, http.StatusUnprocessableEntity)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(u) // the browser may be gone
	return nil
}

// continueUpload takes the rest of a file from assets/upload.js.
func (s *server) continueUpload(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	q := r.URL.Query()
	offset, err := strconv.ParseInt(q.Get("offset"), 10, 64)
	if err != nil {
		return refuseUpload(w, errs.E(errs.Invalid, "the upload has no offset; reload the page"), 0)
	}
	content := s.Artifacts.Incoming(w, r.Body, func() error {
		actor, err := s.session(r)
		if err != nil {
			return err
		}
		return s.Artifacts.May(r.Context(), actor, org.ID, rbac.ArtifactWrite)
	})
	_, err = s.Artifacts.Append(r.Context(), actor, org.ID, artifact.Chunk{Upload: q.Get("id"), Offset: offset, Length: r.ContentLength, Content: content})
	return refuseUpload(w, err, http.StatusConflict)
}

// refuseUpload answers with the reason as plain text, and a conflict with the given
// status. The script gives up after 422, and tries again after 409 and 503.
func refuseUpload(w http.ResponseWriter, err error, conflict int) error {
	var status int
	switch errs.CodeOf(err) {
	case errs.Invalid, errs.NotFound:
		status = http.StatusUnprocessableEntity
	case errs.Conflict:
		status = conflict
	case errs.Exhausted, errs.Unavailable:
		status = http.StatusServiceUnavailable
	default:
		return err
	}
	http.Error(w, sentence(errs.Message(err)), status)
	return nil
}
