package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/transfer"
	"github.com/keepmq/keepmq/internal/server/config"
)

// developmentOrg names the organisation that a copy starts with, like any new server.
const developmentOrg = "Development"

// Anonymise fills an empty data folder with a copy of a backup for development.
//
// It does not remove things from the backup, where one could be missed. It makes a new server, with
// keys and an audit log of its own, and imports only what is known to be harmless.
func Anonymise(ctx context.Context, dir string, src *backup.Source) (reports []transfer.Report, err error) {
	err = fillFolder(dir, func(f *folder) error {
		work := f.join("anonymise.new")
		copied := filepath.Join(work, "copy")
		reports, err = copyAnonymously(ctx, src, filepath.Join(work, "original"), copied)
		if err != nil {
			return err
		}
		names, err := (&folder{path: copied}).contents()
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := os.Rename(filepath.Join(copied, name), f.join(name)); err != nil {
				return err
			}
		}
		return os.RemoveAll(work)
	})
	return reports, err
}

func copyAnonymously(ctx context.Context, src *backup.Source, originalDir, copyDir string) (reports []transfer.Report, err error) {
	original, copied := silentNode(originalDir), silentNode(copyDir)
	defer func() { err = errors.Join(err, original.Close(), copied.Close()) }()
	if err := Restore(ctx, original.config, src, original.log); err != nil {
		return nil, err
	}
	if src.Rows("ca_link") > 0 {
		original.config.Roles = []string{config.RoleServer}
	}
	for _, n := range []*single{original, copied} {
		if err := n.openOffline(ctx); err != nil {
			return nil, err
		}
		if err := runSteps(ctx, n.openBroker, n.openWeb); err != nil {
			return nil, err
		}
	}
	api, err := copied.bootstrapCopy(ctx)
	if err != nil {
		return nil, err
	}
	for _, org := range src.Orgs() {
		report, err := original.copyOrg(ctx, org, api)
		if err != nil {
			return nil, fmt.Errorf("organisation %s: %w", org, err)
		}
		reports = append(reports, report)
	}
	return reports, nil
}

// silentNode returns a node that is never run, so that it opens no port and connects to nothing.
func silentNode(dir string) *single {
	c := config.Default()
	c.Data, c.HTTPS.URL = dir, "https://localhost" // no port is open, so the node cannot derive its URL
	return newSingle(newNode(c, "", silentLog()))
}

// bootstrapCopy creates the administrator, and returns a client that acts as them. The first start shows how to sign in.
func (n *Node) bootstrapCopy(ctx context.Context) (*client.Client, error) {
	first, err := n.registry.Bootstrap(ctx)
	if err != nil {
		return nil, err
	}
	administrator := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: first.Administrator.ID}, Admin: true, Unattended: true}
	api := transfer.Local(n.services.Exports.API, administrator)
	_, err = api.UpdateOrg(ctx, string(first.Org.ID), client.OrgChange{Name: new(developmentOrg)})
	return api, errs.While("name the first organisation", err)
}

// copyOrg exports an organisation into n's folder, and imports it anonymously through api.
func (n *Node) copyOrg(ctx context.Context, org auth.OrgID, api *client.Client) (transfer.Report, error) {
	file, err := os.CreateTemp(n.folder.path, "export-")
	if err != nil {
		return transfer.Report{}, err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	system := iam.Actor{Principal: auth.Principal{Org: org, Kind: auth.System, ID: "restore"}, Admin: true, Unattended: true}
	if err := n.services.Exports.Export(ctx, org, file, func() (iam.Actor, error) { return system, nil }); err != nil {
		return transfer.Report{}, err
	}
	archive, err := transfer.OpenFile(file)
	if err != nil {
		return transfer.Report{}, err
	}
	return transfer.Import(ctx, api, archive, transfer.Options{Anonymise: true})
}
