package console

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
)

// A fileLookup returns the configuration file that an item comes from, or "". A setting has no name.
type fileLookup func(section, name string) string

// newFileLookup serves one page. It reads a section when the page first asks about it.
func (s *server) newFileLookup(ctx context.Context, actor iam.Actor, org auth.OrgID) fileLookup {
	sections := map[string]map[string]string{}
	return func(section, name string) string {
		if sections[section] == nil {
			items, err := s.Configuration.Items(ctx, actor, org, section)
			if err != nil && errs.CodeOf(err) != errs.Denied && ctx.Err() == nil {
				s.log.WarnContext(ctx, "a page does not show what comes from files", "section", section, "err", err)
			}
			sections[section] = map[string]string{}
			for _, item := range items {
				sections[section][item.Name] = item.File
			}
		}
		return sections[section][name]
	}
}

// FileOf returns the argument of the parts "from file" and "file note": the file that an item comes from, or "".
func (f frame) FileOf(section, name string) string {
	if f.files == nil {
		return ""
	}
	return f.files(section, name)
}

// A configurationPage lists what comes from files.
type configurationPage struct {
	frame
	Items []orgconfig.ConfiguredItem
}

func (s *server) showConfiguration(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	items, err := s.Configuration.Items(r.Context(), actor, f.Org.ID)
	if err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "configuration.html", configurationPage{f, items})
}

func (s *server) downloadConfiguration(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	dump, err := s.Configuration.Dump(r.Context(), actor, org.ID)
	if err != nil {
		return err
	}
	file := &download{w: w, name: "fleet.yaml", contentType: "application/yaml"}
	_, err = io.WriteString(file, dump.Text)
	return s.endDownload(r, file, err)
}

func (s *server) downloadConfigurationSchema(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	schema, err := s.Configuration.EditorSchema(r.Context(), actor, org.ID)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := json.Indent(&text, schema, "", "  "); err != nil {
		return err
	}
	file := &download{w: w, name: "keepmq.schema.json", contentType: "application/schema+json"}
	_, err = text.WriteTo(file)
	return s.endDownload(r, file, err)
}
