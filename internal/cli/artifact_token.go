package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

func artifactToken(e *env) *cobra.Command {
	return group("token", "Tokens that allow downloads without an account",
		artifactTokenCreate(e), artifactTokenList(e),
		alias("revoke", deleteCommand(e, "delete ID", "Revoke a token, and end its downloads", op.DeleteDownloadToken, "download token")))
}

// parseUntil parses an expiry: a last day, a time, or a duration from now.
func parseUntil(text string, now time.Time) (time.Time, error) {
	if last, err := time.ParseInLocation(time.DateOnly, text, now.Location()); err == nil {
		return last.AddDate(0, 0, 1).Add(-time.Second), nil
	}
	if life := seconds(0); life.Set(text) == nil {
		return now.Add(time.Duration(life) * time.Second), nil
	}
	return parseTime(text, now)
}

func tokenLimits(used, most int64, expires time.Time) (downloads, until string) {
	downloads, until = fmt.Sprint(used, " of ", most), day(expires)
	if most == 0 {
		downloads = fmt.Sprint(used, ", no limit")
	}
	if expires.IsZero() {
		until = "never"
	}
	return downloads, until
}

func artifactTokenCreate(e *env) *cobra.Command {
	var in client.TokenTerms
	var until string
	var names []string
	c := newCommand("create [LABEL]", "Create a token; it is shown once", args(0, 1))
	c.Example = "  keepmq artifact token create --downloads 100 --expires 2027-06-30\n  keepmq artifact token create \"Acme Ltd\" --names 'pump-*@2.*' --expires 30d" +
		"\n  keepmq artifact token create --gateway --group hall-1"
	c.Flags().Int64Var(&in.MaxDownloads, "downloads", 0, "allow this many downloads (default: any number)")
	c.Flags().StringVar(&until, "expires", "", "the last day, a time, or a duration such as 30d (default: no end)")
	c.Flags().StringSliceVar(&names, "names", nil, "allow only these, as NAME or NAME@VERSION with * for any characters")
	c.Flags().BoolVar(&in.Gateway, "gateway", false, "make a hawkBit gateway token, which gets updates for many devices")
	c.Flags().StringVar(&in.Group, "group", "", "with --gateway: only for the devices of this group")
	c.Flags().StringVar(&in.DeviceType, "type", "", "with --gateway: only for the devices of this type")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) (err error) {
		in.Label, in.Names = first(a...), strings.Join(names, ",")
		if c.Flags().Changed("downloads") && in.MaxDownloads < 1 || c.Flags().Changed("names") && in.Names == "" {
			return usage(c, "--downloads must be 1 or more, and --names not empty; leave them out for no limit")
		}
		if c.Flags().Changed("expires") {
			if in.Expires, err = parseUntil(until, time.Now()); err != nil {
				return usage(c, "--expires must be a date such as 2027-06-30, a time such as 2027-06-30T12:00:00Z, or a duration such as 30d")
			}
		}
		return answerOf(r.api().CreateDownloadToken(ctx, r.org, in)).print(e, func(t client.NewDownloadToken) error {
			downloads, expires := tokenLimits(0, t.MaxDownloads, t.Expires)
			if t.Gateway {
				scope := artifact.TokenTerms{Gateway: true, Group: t.Group, DeviceType: t.DeviceType}.Scope()
				return e.facts("ID", t.ID, "Token", t.Token, "For", scope, "Expires", expires, "hawkBit URL", r.server+"/hawkbit", "Tenant", r.org)
			}
			return e.facts("ID", t.ID, "Token", t.Token, "Names", first(t.Names, "all"), "Downloads", downloads, "Expires", expires,
				"URL", r.server+"/ota/"+r.org+"/files/NAME/VERSION?token="+t.Token)
		})
	})
}

func artifactTokenList(e *env) *cobra.Command {
	head := []string{"ID", "LABEL", "NAMES", "DOWNLOADS", "EXPIRES"}
	return listCommand(e, "list", "List the tokens", op.ListDownloadTokens, head, func(t client.DownloadToken) []string {
		downloads, expires := tokenLimits(t.Downloads, t.MaxDownloads, t.Expires)
		terms := artifact.TokenTerms{Names: t.Names, Gateway: t.Gateway, Group: t.Group, DeviceType: t.DeviceType}
		return []string{t.ID, t.Label, terms.Scope(), downloads, expires}
	})
}
