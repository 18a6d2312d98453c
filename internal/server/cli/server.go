package cli

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func serverCommand(e *env) *cobra.Command {
	return group("server", "The server's administrators, certificates, host names and renewals", serverCertificates(e), serverRenewals(e), serverName(e, true), serverName(e, false),
		serverDefaultOrg(e), serverAdmin(e))
}

func serverCertificates(e *env) *cobra.Command {
	type certificate struct {
		From, Org, Issuer, Problem string
		Names                      []string
		Ends                       *time.Time
	}
	return &cobra.Command{
		Use: "certificates", Short: "List the server's certificates, including missing ones", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, "/server/certificates", nil, func(l list[certificate]) error {
				rows := make([][]string, 0, len(l.Items))
				for _, x := range l.Items {
					names, ends := strings.Join(x.Names, " "), "(none yet)"
					if names == "" {
						names = "(all others)"
					}
					if x.Ends != nil {
						ends = x.Ends.UTC().Format(time.RFC3339)
					}
					from := x.From
					if x.Org != "" {
						from += " " + x.Org
					}
					rows = append(rows, []string{names, from, ends, x.Issuer, x.Problem})
				}
				return e.table([]string{"FOR", "FROM", "ENDS", "ISSUER", "PROBLEM"}, rows)
			})
		},
	}
}

func serverRenewals(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "renewals", Short: "Summarise certificate renewals across all organisations", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			type numbers struct{ Good, Late, Ended, Renewed, Refused int64 }
			return one(c.Context(), e, r, http.MethodGet, "/server/renewals", nil, func(x numbers) error {
				n := func(n int64) string { return strconv.FormatInt(n, 10) }
				return e.facts("Devices with a valid certificate", n(x.Good), "Of them late", n(x.Late), "Devices whose certificate has expired", n(x.Ended),
					"Renewed since the start", n(x.Renewed), "Refused or failed", n(x.Refused))
			})
		},
	}
}
