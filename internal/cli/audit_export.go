package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/privatefile"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func auditExport(e *env) *cobra.Command {
	var file, format string
	var earlier []string
	var f auditFilter
	c := newCommand("export", "Export the audit log in a form that audit verify can check", args(0, 0))
	c.Long = "Export the server's audit log or, with --org, an organisation's.\n\n" +
		"keepmq audit verify detects changed and missing records without a server. A filtered\n" +
		"export proves only the records in it. The server's export has only hashes of\n" +
		"organisations' records."
	c.Example = "  keepmq audit export --out record.jsonl\n" +
		"  keepmq audit export --org abc123 --format csv --since 2026-01-01 --out year.csv"
	c.Flags().StringVarP(&file, "out", "o", "", "write into this file (default: standard output)")
	c.Flags().StringVar(&format, "format", audit.JSONLines, "jsonl or csv")
	c.Flags().StringArrayVar(&earlier, "checkpoint", nil, "a file with a checkpoint that was kept before, to be compared by audit verify; repeatable")
	f.flags(c)
	return e.withServer(c, func(ctx context.Context, r *remote, _ []string) error {
		org, err := r.findOrg(ctx, first(e.org, e.getenv("KEEPMQ_ORG")))
		if err != nil {
			return err
		}
		f.Org = org
		if err := f.parseTimes(c); err != nil {
			return err
		}
		q := client.ExportAuditQuery{
			Org: f.Org, Actor: f.Actor, Action: f.Action, Target: f.Target, Address: f.Address, Request: f.Request,
			From: f.From, Until: f.Until, Format: format,
		}
		var sizes []string
		for _, name := range earlier {
			size, err := checkpointSize(name)
			if err != nil {
				return err
			}
			sizes = append(sizes, size)
		}
		// The client would join the sizes with commas, but the server wants the parameter repeated.
		fields := explicit{"checkpoint_size": sizes}
		open := func(api *client.Client) (io.ReadCloser, error) { return api.ExportAudit(ctx, q) }
		if file == "" {
			return r.download(e.out, fields, open)
		}
		return r.downloadFile(file, fields, open)
	})
}

// checkpointSize returns how many records a checkpoint in a file is of: its
// second line.
func checkpointSize(name string) (string, error) {
	b, err := textfile.ReadText(name)
	if err != nil {
		return "", err
	}
	if lines := strings.SplitN(string(b), "\n", 3); len(lines) == 3 {
		if n, err := strconv.ParseInt(strings.TrimSpace(lines[1]), 10, 64); err == nil && n >= 0 {
			return strconv.FormatInt(n, 10), nil
		}
	}
	return "", fmt.Errorf("%s: not a checkpoint", name)
}

// replaceFile writes a file that is whole or, if write fails, not there.
func replaceFile(name string, write func(io.Writer) error) error {
	name, err := textfile.Path(name)
	if err != nil {
		return err
	}
	f, err := privatefile.CreateTemp(filepath.Dir(name), ".export-")
	if err != nil {
		return err
	}
	err = errors.Join(write(f), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
