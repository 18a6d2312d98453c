package console

import (
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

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
