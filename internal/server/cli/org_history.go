package cli

import (
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

type historyPart struct {
	Time        time.Time `json:"time"`
	Connections int64     `json:"connections"`
	Received    int64     `json:"received"`
	Sent        int64     `json:"sent"`
	Bytes       int64     `json:"bytes"`
	Stored      int64     `json:"stored_bytes"`
	KeptIn      float64   `json:"kept_in_ms"`
}

func orgHistory(e *env) *cobra.Command {
	var over string
	c := &cobra.Command{
		Use: "history", Short: "Show what an organisation has used lately: connections, messages, storage", Args: args(0, 0),
		Long: "Show the last hour by minutes, the last day by quarters of an hour, or the last month by quarters of a day.\n" +
			"KEPT IN is the 99th percentile of the time to write messages to disk, server-wide.",
		Example: "  keepmq org history --over day\n  keepmq org history --json",
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			path := org + "/history?" + url.Values{"over": {over}}.Encode()
			return one(c.Context(), e, r, http.MethodGet, path, nil, func(l list[historyPart]) error {
				rows := make([][]string, 0, len(l.Items))
				for _, p := range l.Items {
					rows = append(rows, []string{day(p.Time), strconv.FormatInt(p.Connections, 10), strconv.FormatInt(p.Received, 10), strconv.FormatInt(p.Sent, 10),
						strconv.FormatInt(p.Bytes, 10), strconv.FormatInt(p.Stored, 10), strconv.FormatFloat(p.KeptIn, 'f', 1, 64) + " ms"})
				}
				return e.table([]string{"FROM", "CONNECTIONS", "RECEIVED", "SENT", "BYTES", "STORED", "KEPT IN"}, rows)
			})
		},
	}
	c.Flags().StringVar(&over, "over", "hour", "hour, day or month")
	return c
}
