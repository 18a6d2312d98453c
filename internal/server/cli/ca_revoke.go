package cli

import (
	"fmt"
	"maps"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"
)

// fall is what is revoked with an authority.
type fall struct {
	Authorities   int64
	Replaced      bool
	Organisations []struct {
		Org                   string
		Certificates, Devices int64
	}
}

func (e *env) printFall(f fall) error {
	rows := make([][]string, 0, len(f.Organisations))
	for _, o := range f.Organisations {
		rows = append(rows, []string{o.Org, strconv.FormatInt(o.Certificates, 10), strconv.FormatInt(o.Devices, 10)})
	}
	return e.table([]string{"ORGANISATION", "CERTIFICATES", "DEVICES TO ENROL AGAIN"}, rows)
}

// warn says what follows from a revocation that is not done yet.
func (e *env) warn(f fall) error {
	if len(f.Organisations) > 0 {
		if err := e.printFall(f); err != nil {
			return err
		}
		e.note("They are disconnected at once. Each device needs a new token: keepmq device enrol TYPE ID; or one for many: keepmq enrolment create TYPE")
	}
	if f.Replaced {
		e.note("Created the next issuing authority and a new server certificate. Clients that trust ca.pem need no change.")
	}
	return nil
}

func caRevoke(e *env) *cobra.Command {
	var reason string
	var all, yes bool
	c := &cobra.Command{
		Use: "revoke --reason REASON [SERIAL | --all]", Short: "Revoke an authority, with all that it has signed", Args: args(0, 1),
		Long: "Shows the consequences and asks first. SERIAL names an issuing CA (keepmq ca show) or an\n" +
			"organisation's CA; --all revokes everything this server has signed. REASON is\n" +
			"key-compromise, superseded, cessation or unspecified. To replace a root, rotate and retire\n" +
			"it.",
		RunE: func(c *cobra.Command, a []string) error {
			in := map[string]any{"reason": reason}
			if len(a) > 0 {
				in["serial"] = a[0]
			}
			if all {
				in["all"] = true
			}
			r, err := e.remote()
			if err != nil {
				return err
			}
			const at = "/server/authorities/revocations"
			if !yes {
				look := maps.Clone(in)
				look["preview"] = true
				var f fall
				if err := r.call(c.Context(), http.MethodPost, at, look, &f); err != nil {
					return err
				}
				if err := e.warn(f); err != nil {
					return err
				}
				if err := e.confirmed(fmt.Sprintf("Revoke %d authorities and all that they have signed?", f.Authorities), "nothing was revoked"); err != nil {
					return err
				}
			}
			return one(c.Context(), e, r, http.MethodPost, at, in, e.printFall)
		},
	}
	f := c.Flags()
	f.BoolVar(&all, "all", false, "everything that was signed here")
	f.StringVar(&reason, "reason", "", "the reason")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	_ = c.MarkFlagRequired("reason") // it is there
	return c
}
