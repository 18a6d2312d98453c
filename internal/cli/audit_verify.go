package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func auditVerify(e *env) *cobra.Command {
	var key string
	var part bool
	var earlier []string
	c := newCommand("verify FILE", "Check an export: nothing changed, removed, inserted or reordered", args(1, 1))
	c.Long = "Check offline that no record in an export was changed, removed, inserted or reordered.\n\n" +
		"FILE is JSON Lines or CSV, or - for standard input. The verifier key is the one saved at\n" +
		"sign-in, or --verifier-key; never take it from the export. With --checkpoint, it also\n" +
		"proves that the log continues from that checkpoint. Pruned records are counted. A filtered\n" +
		"export needs --part."
	c.Example = "  keepmq audit export | keepmq audit verify -"
	c.Flags().StringVar(&key, "verifier-key", "", "the key that signs checkpoints, from audit checkpoint")
	c.Flags().StringArrayVar(&earlier, "checkpoint", nil, "a file with a checkpoint that was kept before; repeatable")
	c.Flags().BoolVar(&part, "part", false, "accept a filtered export, and check only the records in it")
	return withRun(c, func(_ context.Context, a []string) error {
		key, err := e.verifierKey(c, key)
		if err != nil {
			return err
		}
		var kept []string
		for _, name := range earlier {
			b, err := textfile.ReadText(name)
			if err != nil {
				return err
			}
			kept = append(kept, strings.ReplaceAll(string(b), "\r\n", "\n"))
		}
		in := e.in
		if a[0] != "-" {
			f, err := textfile.Open(a[0])
			if err != nil {
				return err
			}
			defer f.Close()
			in = f
		}
		return e.verify(textfile.Reader(in), key, kept, part)
	})
}

func (e *env) verify(in io.Reader, key string, kept []string, part bool) error {
	v, err := audit.VerifyExport(in, key, kept...)
	switch {
	case errors.Is(err, audit.ErrTampered):
		return hint("keep this file, and compare it with a backup", "NOT VERIFIED: %s", first(errs.Message(err), err.Error()))
	case err != nil && errs.Message(err) != "":
		return errors.New(errs.Message(err))
	case err != nil:
		return err
	case v.Part && !part:
		return hint("add --part to check only what is in it", "NOT VERIFIED: the export is filtered, so records may be missing")
	case e.json:
		return json.NewEncoder(e.out).Encode(map[string]any{"verified": true, "records": v.Records, "removed": v.Removed, "redacted": v.Redacted,
			"withheld": v.Withheld, "org": v.Org, "part": v.Part, "checkpoint": v.Checkpoint})
	}
	if err := e.printVerified(v); err != nil || v.Redacted == 0 {
		return err
	}
	_, err = fmt.Fprintf(e.out, "%d of them were redacted when a person was deleted, which the log itself records. Their original texts cannot be checked.\n", v.Redacted)
	return err
}

func (e *env) printVerified(v audit.Verified) (err error) {
	what := "of the whole record"
	if v.Org != "" {
		what = "of organisation " + printable(string(v.Org))
	}
	if v.Part {
		_, err = fmt.Fprintf(e.out, "Verified: %d records %s, none changed. The export is filtered, so it cannot show whether others are missing.\n", v.Records, what)
		return err
	}
	if _, err = fmt.Fprintf(e.out, "Verified: %d records %s, none changed, removed, inserted or reordered.\n", v.Records, what); err == nil && v.Withheld > 0 {
		_, err = fmt.Fprintf(e.out, "%d more belong to organisations and are not shown; they are unchanged and in order too.\n", v.Withheld)
	}
	if err == nil && v.Removed > 0 {
		_, err = fmt.Fprintf(e.out, "%d earlier records were pruned, which the log itself records.\n", v.Removed)
	}
	return err
}

// verifierKey returns the audit key that was given, or else the one saved at sign-in.
func (e *env) verifierKey(c *cobra.Command, given string) (string, error) {
	if given != "" {
		return given, nil
	}
	s, err := e.load()
	if err != nil || s.Audit == "" {
		return "", usage(c, "give --verifier-key: none is saved on this computer")
	}
	return s.Audit, nil
}
