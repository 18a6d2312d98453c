package api

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

func (s *server) artifactUploadRoutes(r router) {
	get(r, "/orgs/{org}/artifact-uploads", "list-artifact-uploads", "List the unfinished uploads",
		byOrg(s.Artifacts.Uploads, listOf(artifactUploadOf)))
	act(r, "/orgs/{org}/artifact-uploads", "start-artifact-upload", "Start or find the upload of a file; HEAD and PATCH of its ID continue it, as in tus",
		byBody(s.Artifacts.StartUpload, artifactUploadOf))
	remove(r, "/orgs/{org}/artifact-uploads/{id}", "cancel-artifact-upload", "Discard an unfinished upload",
		doByID[InOrgItem](s.Artifacts.CancelUpload))
}

// These two routes are the core of the tus protocol, version 1.0.0. The body of
// appendRoute is a piece of a file, and is not bound by maxBody.
const (
	offsetRoute = "HEAD " + base + "/orgs/{org}/artifact-uploads/{id}"
	appendRoute = "PATCH " + base + "/orgs/{org}/artifact-uploads/{id}"
)

// ArtifactUpload is a push that can be resumed.
type ArtifactUpload artifact.Upload

func artifactUploadOf(u artifact.Upload) ArtifactUpload { return ArtifactUpload(u) }

// A tusHandler returns the offset of an upload after the request.
type tusHandler func(ctx context.Context, w http.ResponseWriter, r *http.Request, org auth.OrgID) (int64, error)

// tus authenticates a request about an upload, and answers it with the offset.
func (s *server) tus(h tusHandler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Tus-Resumable", "1.0.0")
		s.authenticate(humago.NewContext(&huma.Operation{}, r, w), func(c huma.Context) {
			ctx := c.Context()
			var offset int64
			org, err := auth.ParseOrgID(r.PathValue("org"))
			if err == nil {
				offset, err = h(ctx, w, r, org)
			}
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxTime))
			if err != nil {
				s.noteDenied(ctx, err)
				s.problem(ctx, err).write(w)
				return
			}
			w.Header().Set("Upload-Offset", strconv.FormatInt(offset, 10))
			w.WriteHeader(http.StatusNoContent)
		})
	}
}

func (s *server) uploadOffset(ctx context.Context, w http.ResponseWriter, r *http.Request, org auth.OrgID) (int64, error) {
	u, err := s.Artifacts.Upload(ctx, actorOf(ctx), org, r.PathValue("id"))
	if err != nil {
		return 0, err
	}
	w.Header().Set("Upload-Length", strconv.FormatInt(u.Size, 10))
	return u.Offset, nil
}

func (s *server) appendToUpload(ctx context.Context, w http.ResponseWriter, r *http.Request, org auth.OrgID) (int64, error) {
	offset, err := strconv.ParseInt(r.Header.Get("Upload-Offset"), 10, 64)
	if err != nil || offset < 0 {
		return 0, errs.E(errs.Invalid, "the header Upload-Offset must be the upload's offset, which a HEAD request returns")
	}
	content := s.Artifacts.Incoming(w, r.Body, s.stillMay(r, org, rbac.ArtifactWrite))
	return s.Artifacts.Append(ctx, actorOf(ctx), org, artifact.Chunk{Upload: r.PathValue("id"), Offset: offset, Length: r.ContentLength, Content: content})
}
