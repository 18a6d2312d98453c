package csvimport

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// withCertificates returns the rows that have a fingerprint and have not failed.
func (p *Plan) withCertificates() []*Row {
	var rows []*Row
	for i := range p.Rows {
		if row := &p.Rows[i]; row.fingerprint != "" && row.Outcome != Failed {
			rows = append(rows, row)
		}
	}
	return rows
}

// Certificates returns how many certificates the plan registers.
func (p *Plan) Certificates() int { return len(p.withCertificates()) }

// RegisterCertificates registers the fingerprints of an applied plan, also those of devices that existed.
// A row whose certificate is refused has failed, but keeps its device and its NewToken.
func (im Importer) RegisterCertificates(ctx context.Context, p *Plan) {
	for rows := range slices.Chunk(p.withCertificates(), certificates.MaxRegistrations) {
		im.register(ctx, rows)
	}
}

// checkCertificates adds a mistake to the plan for each fingerprint that would be refused.
func (im Importer) checkCertificates(ctx context.Context, p *Plan) error {
	for rows := range slices.Chunk(p.withCertificates(), certificates.MaxRegistrations) {
		err := im.Certificates.CheckRegistrations(ctx, im.Actor, im.Org, registrationsOf(rows))
		if code := errs.CodeOf(err); code == errs.Conflict || code == errs.Denied {
			p.Mistakes = append(p.Mistakes, errs.Message(err))
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func registrationsOf(rows []*Row) []certificates.Registration {
	var all []certificates.Registration
	for _, row := range rows {
		all = append(all, certificates.Registration{Device: records.DeviceName{Type: row.Record.Type, ID: row.Record.ID}, Fingerprint: row.fingerprint})
	}
	return all
}

func (im Importer) register(ctx context.Context, rows []*Row) {
	_, err := im.Certificates.Register(ctx, im.Actor, im.Org, registrationsOf(rows))
	if err == nil {
		return
	}
	if errs.CodeOf(err) == errs.Conflict && len(rows) > 1 { // bisect to find the rows at fault
		im.register(ctx, rows[:len(rows)/2])
		im.register(ctx, rows[len(rows)/2:])
		return
	}
	for _, row := range rows {
		row.Outcome, row.Problem = Failed, "the device exists, but its certificate is not registered: "+errs.Message(err)
	}
}
