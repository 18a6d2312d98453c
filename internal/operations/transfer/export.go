package transfer

import (
	"archive/zip"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/recheck"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

//go:embed README.txt
var readme string

// An Exporter writes exports, and receives the secrets of other servers' exports.
type Exporter struct {
	API      http.Handler // the API sets it when it is built
	DB       store.DB
	Access   access.Checker
	History  *history.Service
	Ring     *keyring.Ring
	Registry *registry.Registry

	// ShowChannels returns channels as the API lists them. The API sets it too.
	ShowChannels func(context.Context, *history.Reader, []history.Channel) (any, error)

	// Whoever builds these two sets them.
	Forwarding *forwarding.Service
	LastEvents *lastevent.Service
}

// May checks that the actor may export an organisation. That needs every permission, as an owner has, because an
// export must not silently omit anything.
func (e *Exporter) May(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	if err := e.Access.May(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg); err != nil {
		return err
	}
	allowed, err := e.Access.AllowedForAll(ctx, a, org)
	if err == nil && allowed != rbac.All {
		return errs.E(errs.Denied, "an export takes all permissions of an owner, for all devices")
	}
	return err
}

// Export writes an organisation to w as a zip file. After an error, the file has no directory, so nothing can open it.
//
// The function caller authenticates the requester. It is called again while the file is written, so that a revocation ends the export.
func (e *Exporter) Export(ctx context.Context, org auth.OrgID, w io.Writer, caller func() (iam.Actor, error)) error {
	return e.ExportFor(ctx, org, "", w, caller)
}

// ExportFor is Export with the secrets of clients, for the server with a move key. Without a key, it leaves them out.
func (e *Exporter) ExportFor(ctx context.Context, org auth.OrgID, moveKey string, w io.Writer, caller func() (iam.Actor, error)) error {
	var a iam.Actor
	check := func() (err error) {
		a, err = caller()
		if err != nil {
			return err
		}
		if moveKey != "" {
			return e.MayMove(ctx, a, org, moveKey)
		}
		return e.May(ctx, a, org)
	}
	if err := check(); err != nil {
		return err
	}
	w = &recheck.Writer{To: w, Check: check}
	var detail map[string]any
	if moveKey != "" {
		detail = map[string]any{"secrets_for": moveKey}
	}
	err := e.DB.Update(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		tx.Raise(store.Urgent) // a full disk is a reason to move
		return a.Record(ctx, tx, org, "org.export", string(org), detail)
	})
	if err != nil {
		return errs.While("record the export", err)
	}
	x := &export{
		Exporter: e, actor: a, id: org, out: w, hashes: fileHashes{},
		api: Local(e.API, a), org: "/orgs/" + string(org), zip: zip.NewWriter(w), kept: map[string][]object{},
		manifest: Manifest{Format: format, Org: string(org), Created: time.Now().UTC().Truncate(time.Second), Lines: map[string]int{}},
	}
	x.manifest.ChosenRetention, x.manifest.ChosenLimits = true, true
	x.manifest.LeftOut, x.manifest.SecretsFor = catalog.LeftOut(), moveKey
	for _, p := range catalog.Parts {
		if err := x.writePart(ctx, p); err != nil {
			return fmt.Errorf("export %s: %w", p.Name, err)
		}
	}
	readings, err := e.History.Reader(ctx, a, org)
	if err != nil {
		return err
	}
	if err := x.writeHistory(ctx, readings); err != nil {
		return fmt.Errorf("export the history: %w", err)
	}
	if err := x.writeFiles(ctx); err != nil {
		return err
	}
	if moveKey != "" {
		if err := x.writeSecrets(ctx); err != nil {
			return fmt.Errorf("export the secrets: %w", err)
		}
	}
	return x.finish()
}

// An export is a zip file that is being written.
type export struct {
	*Exporter
	actor    iam.Actor
	id       auth.OrgID
	api      *client.Client
	org      string    // its path
	out      io.Writer // below zip
	zip      *zip.Writer
	manifest Manifest
	kept     map[string][]object // by part, the fields of its lines that later steps need

	// These are for an export with secrets.
	hashes   fileHashes
	batchKey []byte
	leftOut  []leftOutSecret
}

// laterFields are the fields that export.kept holds.
var laterFields = []string{"type", "id", "name", "device", "version", "state"}

func (x *export) create(name string) (io.Writer, error) {
	w, err := x.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: x.manifest.Created})
	if err != nil || x.manifest.SecretsFor == "" {
		return w, err
	}
	return io.MultiWriter(w, x.hashes.add(name)), nil
}

func (x *export) writePart(ctx context.Context, p resource.Part) error {
	isParent := slices.ContainsFunc(catalog.Parts, func(child resource.Part) bool { return child.Parent == p.Name && child.Devices == "" })
	neededLater := isParent || slices.Contains([]string{"organisation", "artifacts"}, p.Name)
	var lines *json.Encoder
	write := func(item object) error {
		if lines == nil {
			w, err := x.create(p.File())
			if err != nil {
				return err
			}
			lines = json.NewEncoder(w)
			lines.SetEscapeHTML(false)
		}
		x.manifest.Lines[p.File()]++
		if neededLater {
			x.kept[p.Name] = append(x.kept[p.Name], item.Only(laterFields...))
		}
		return lines.Encode(item)
	}
	if read := readers[p.Name]; read != nil {
		return read(ctx, x, write)
	}
	if p.Parent == "" {
		return x.readPart(ctx, p, nil, write)
	}
	readChildren := func(parent object) error {
		if err := x.keepAlive(); err != nil {
			return err
		}
		return x.readPart(ctx, p, parent.Only(resource.Placeholders(p.Path)...), write)
	}
	if p.Devices != "" {
		return x.eachDevice(ctx, p.Devices, readChildren)
	}
	for _, parent := range x.kept[p.Parent] {
		if err := readChildren(parent); err != nil {
			return err
		}
	}
	return nil
}

// keepAlive is for a large fleet, in which minutes can pass without a line. An empty write renews the deadline
// of the download, which HTTP/2 also enforces between writes, and checks the caller again.
func (x *export) keepAlive() error {
	_, err := x.out.Write(nil)
	return err
}

// readPart calls write with each line that a part has for one parent, which may be nil.
func (x *export) readPart(ctx context.Context, p resource.Part, parent object, write func(object) error) error {
	err := eachItem(ctx, x.api, x.org+parent.Path(p.Path), func(item object) error {
		if p.Detail != "" {
			var whole object
			err := x.api.Do(ctx, http.MethodGet, x.org+item.With(resource.ParentField, parent).Path(p.Detail), nil, &whole)
			if err != nil {
				return resource.UnlessAbsent(err)
			}
			item = whole
		}
		if p.Needs != nil && !slices.ContainsFunc(p.Needs, item.Has) {
			return nil
		}
		if parent != nil {
			item = item.With(resource.ParentField, parent)
		}
		return write(item)
	})
	if parent != nil || p.Optional {
		return resource.UnlessAbsent(err)
	}
	return err
}

func (x *export) writeHistory(ctx context.Context, r *history.Reader) error {
	release, err := r.ExportTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	channels := func(fn func([]history.Channel) error) error {
		return x.eachChannels(ctx, r, func(some []history.Channel) error {
			if err := r.MakePortable(ctx, some); err != nil {
				return err
			}
			return fn(some)
		})
	}
	all := history.Export{Batches: channels, From: time.UnixMilli(0), To: time.Now().Add(reading.MaxAhead)}
	w, err := x.create(readingsFile)
	if err != nil {
		return err
	}
	if err := all.WriteCSV(ctx, w); err != nil {
		return err
	}
	if err := x.writeEarlierUnits(ctx, r); err != nil {
		return err
	}
	w, err = x.create(aggregatesFile)
	if err != nil {
		return err
	}
	return all.WriteAggregatesCSV(ctx, w)
}

// writeFiles adds the artifacts and the audit log.
func (x *export) writeFiles(ctx context.Context) error {
	for _, artifact := range x.kept["artifacts"] {
		if artifact.Text("state") != available {
			continue
		}
		err := x.download(ctx, artifactFile(artifact), x.org+artifact.Path("/artifacts/{name}/{version}/content"))
		if err != nil {
			return fmt.Errorf("export artifact %s: %w", artifact.Name("{name}@{version}"), err)
		}
	}
	err := x.download(ctx, auditFile, "/audit/export?org="+x.manifest.Org)
	return errs.While("export the audit log", err)
}

// available is the state of an artifact that may be downloaded.
const available = "available"

func (x *export) download(ctx context.Context, name, path string) error {
	content, err := x.api.Open(ctx, http.MethodGet, path)
	if err != nil {
		return err
	}
	defer content.Close()
	w, err := x.create(name)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, content)
	return err
}

func (x *export) finish() error {
	manifest, err := json.MarshalIndent(x.manifest, "", "  ")
	if err != nil {
		return err
	}
	for _, file := range [][2]string{{"README.txt", readme}, {manifestFile, string(manifest) + "\n"}} {
		w, err := x.create(file[0])
		if err != nil {
			return err
		}
		if _, err := io.WriteString(w, file[1]); err != nil {
			return err
		}
	}
	if x.manifest.SecretsFor != "" {
		if err := x.writeEnvelope(); err != nil {
			return err
		}
	}
	return x.zip.Close()
}
