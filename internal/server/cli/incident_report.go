package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/incident"
)

func (e *incidents) report() *cobra.Command {
	var to string
	c := &cobra.Command{
		Use: "report --to FILE", Short: "Save the signed report and the retrospective as a ZIP file", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, path, err := e.path(c.Context(), "report")
			if err != nil {
				return err
			}
			to = first(to, "incident-"+e.id+".zip")
			if err := replaceFile(to, func(w io.Writer) error { return r.stream(c.Context(), path, w) }); err != nil {
				return err
			}
			return e.result(map[string]string{"file": to}, func() error { return e.done("Saved %s. Check it offline with keepmq incident verify.", to) })
		},
	}
	c.Flags().StringVar(&to, "to", "", "the file to write (default incident-ID.zip)")
	return c
}

func (e *incidents) verifyReport() *cobra.Command {
	var given string
	c := &cobra.Command{
		Use: "verify FILE", Short: "Check a report's signature without the server", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			key, err := e.verifierKey(c, given)
			if err != nil {
				return err
			}
			f, err := textfile.Open(a[0])
			if err != nil {
				return err
			}
			defer f.Close()
			size, err := f.Seek(0, io.SeekEnd)
			if err != nil {
				return err
			}
			x, err := incident.VerifyReport(f, size, key)
			if err != nil {
				return err
			}
			return e.result(x, func() error {
				return e.done("The report on %s (incident %s) is genuine and unchanged.", safetext.Quote(x.Title), x.ID)
			})
		},
	}
	c.Flags().StringVar(&given, "verifier-key", "", "the server's audit key, from audit checkpoint (default: the one saved at sign-in)")
	return c
}
