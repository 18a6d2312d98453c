package ota

import (
	"cmp"
	"fmt"
	"io"
	"net/http"

	"github.com/keepmq/keepmq/internal/artifact"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/store"
)

func (s server) file(w http.ResponseWriter, r *http.Request, c caller) error {
	return s.send(w, r, c, r.PathValue("name"), r.PathValue("version"))
}

func (s server) send(w http.ResponseWriter, r *http.Request, c caller, name, version string) error {
	q := artifact.Request{Org: c.org, Name: name, Version: version, Who: c.device, Token: c.token}
	if c.token.ID != "" {
		q.Check = func() error { return cmp.Or(c.valid(), c.token.Covers(name, version)) }
	} else {
		q.Check = func() error { return cmp.Or(c.valid(), s.Rollouts.MayDownload(r.Context(), c.device, name, version)) }
		q.Finishing = func(tx *store.Tx) error { return s.Rollouts.Fetched(r.Context(), tx, c.device, name, version) }
	}
	return s.Artifacts.Serve(w, r, q)
}

// metadata serves the files of a TUF repository, and all of them as proof.json.
func (s server) metadata(w http.ResponseWriter, r *http.Request, c caller) error {
	p, err := s.Artifacts.Metadata(r.Context(), c.org)
	if err != nil {
		return err
	}
	if r.PathValue("file") == "proof.json" {
		return reply(w, p)
	}
	files := map[string]string{"timestamp.json": p.Timestamp, "snapshot.json": p.Snapshot, "targets.json": p.Targets}
	for i, root := range p.Roots {
		files["root.json"], files[fmt.Sprintf("%d.root.json", i+1)] = root, root
	}
	file, ok := files[r.PathValue("file")]
	if !ok {
		return errs.E(errs.NotFound, "there is no such metadata")
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, file)
	return nil
}
