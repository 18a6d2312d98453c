package cli

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func auditCommand(e *env) *cobra.Command {
	return group("audit", "The audit log of every change", auditList(e), auditCheckpoint(e), auditExport(e), auditVerify(e), auditRetention(e))
}

type checkpoint struct {
	Checkpoint  string `json:"checkpoint"`
	VerifierKey string `json:"verifier_key"`

	Verified  *time.Time `json:"verified"`
	Unchanged bool       `json:"unchanged"`
}

func auditCheckpoint(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "checkpoint", Short: "Print a signed checkpoint of the audit log, to keep elsewhere", Args: args(0, 0),
		Long: "Print a signed checkpoint of the audit log, to keep elsewhere.\n\n" +
			"Standard output gets the checkpoint, to be saved in a file. The key with which\n" +
			"audit verify checks it goes to standard error: keep both apart from the server.",
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, "/audit/checkpoint", nil, func(p checkpoint) error {
				if s := strings.ReplaceAll(p.Checkpoint, "\n", ""); s != printable(s) {
					return errors.New("the server's answer is not a checkpoint")
				}
				e.note("verifier key: %s", p.VerifierKey)
				if p.Verified != nil && p.Unchanged {
					e.note("the server verified its audit log at %s: nothing was changed", p.Verified.UTC().Format(time.DateTime))
				} else if p.Verified != nil {
					e.note("the audit log was changed, or could not be verified, at %s: the server's log says why", p.Verified.UTC().Format(time.DateTime))
				}
				_, err := io.WriteString(e.out, p.Checkpoint)
				return err
			})
		},
	}
}
