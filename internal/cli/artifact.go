package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

func artifactCommand(e *env) *cobra.Command {
	return group("artifact", "Signed, versioned files such as firmware",
		artifactPush(e),
		artifactPull(e),
		artifactVerify(e),
		artifactList(e),
		artifactShow(e),
		artifactQuarantine(e),
		artifactRelease(e),
		artifactDelete(e),
		artifactKeep(e),
		artifactDownloads(e),
		artifactUpload(e),
		artifactToken(e),
		artifactRoot(e),
	)
}

// artifactNamed parses NAME@VERSION, NAME VERSION or NAME.
func artifactNamed(a []string) (name, version string) { return artifact.Split(strings.Join(a, "@")) }

func (e *env) artifactFacts(x client.Artifact) error {
	return e.facts(
		"Artifact", x.Name+"@"+x.Version,
		"Size", unit.Bytes(x.Size),
		"SHA-256", x.SHA256,
		"State", x.State,
		"Reason", x.Reason,
		"Pushed", day(x.Pushed),
	)
}

func artifactList(e *env) *cobra.Command {
	c := newCommand("list [NAME]", "List versions, newest first", args(0, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q := client.ListArtifactsQuery{Name: first(a...)}
		head := []string{"NAME", "VERSION", "SIZE", "STATE", "DOWNLOADS", "PUSHED", "SHA-256"}
		return listOf(r.api().ListArtifacts(ctx, r.org, q)).print(e, head, func(x client.Artifact) []string {
			return []string{
				x.Name,
				x.Version,
				unit.Bytes(x.Size),
				x.State,
				fmt.Sprint(x.Downloads),
				day(x.Pushed),
				fmt.Sprintf("%.12s", x.SHA256),
			}
		})
	})
}

func artifactShow(e *env) *cobra.Command {
	c := newCommand("show NAME[@VERSION]", "Show a version, or the latest", args(1, 2))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		name, version := artifactNamed(a)
		return answerOf(r.api().GetArtifact(ctx, r.org, name, version)).print(e, e.artifactFacts)
	})
}

func artifactQuarantine(e *env) *cobra.Command {
	var in client.Quarantine
	c := newCommand("quarantine NAME@VERSION", "Stop the downloads and rollouts of a version", args(1, 2))
	c.Flags().StringVar(&in.Reason, "reason", "", "the reason, shown to clients that request the file")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		defer e.refreshProof(c, r)
		name, version := artifactNamed(a)
		return answerOf(r.api().QuarantineArtifact(ctx, r.org, name, version, in)).print(e, e.artifactFacts)
	})
}

func artifactRelease(e *env) *cobra.Command {
	c := newCommand("release NAME@VERSION", "End a quarantine", args(1, 2))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		defer e.refreshProof(c, r)
		name, version := artifactNamed(a)
		return answerOf(r.api().ReleaseArtifact(ctx, r.org, name, version)).print(e, e.artifactFacts)
	})
}

func artifactDelete(e *env) *cobra.Command {
	c := newCommand("delete NAME@VERSION", "Delete a version; its number stays taken", args(1, 2))
	yes := yesFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := e.sure(*yes, strings.Join(a, "@")); err != nil {
			return err
		}
		name, version := artifactNamed(a)
		if err := r.api().DeleteArtifact(ctx, r.org, name, version); err != nil {
			return err
		}
		e.refreshProof(c, r)
		return e.done("Deleted %s.", strings.Join(a, "@"))
	})
}

func artifactKeep(e *env) *cobra.Command {
	var in client.RetentionRule
	var all bool
	c := newCommand("keep [NAME]", "Show or set which versions are kept", args(0, 1))
	c.Example = "  keepmq artifact keep firmware --versions 10 --days 90"
	c.Flags().Int64Var(&in.Versions, "versions", 0, "keep this many of the newest")
	c.Flags().Int64Var(&in.Days, "days", 0, "keep those pushed within this many days")
	c.Flags().BoolVar(&all, "all", false, "remove the rule, and keep every version")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if limited := in.Versions != 0 || in.Days != 0; limited || all {
			if in.Name = first(a...); in.Name == "" || limited && all {
				return usage(c, "give a name, and either --versions and --days or --all")
			}
			if err := r.api().SetArtifactRetention(ctx, r.org, in); err != nil {
				return err
			}
		}
		head := []string{"NAME", "VERSIONS", "DAYS"}
		return listOf(r.api().ListArtifactRetention(ctx, r.org)).print(e, head, func(x client.RetentionRule) []string {
			return []string{x.Name, fmt.Sprint(x.Versions), fmt.Sprint(x.Days)}
		})
	})
}

func artifactDownloads(e *env) *cobra.Command {
	var q client.ListDownloadsQuery
	c := newCommand("downloads [NAME[@VERSION]]", "Show who downloaded what", args(0, 1))
	pageFlags(c, &q.Limit, &q.After)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q.Name, q.Version, _ = strings.Cut(first(a...), "@")
		head := []string{"STARTED", "ARTIFACT", "WHO", "ADDRESS", "SENT", "REQUESTS", "COMPLETE"}
		return listOf(r.pagedAPI().ListDownloads(ctx, r.org, q)).printPage(e, head, func(x client.Download) []string {
			return []string{
				day(x.Started),
				x.Name + "@" + x.Version,
				x.Who,
				x.Address,
				unit.Bytes(x.Bytes),
				fmt.Sprint(x.Requests),
				fmt.Sprint(x.Complete),
			}
		})
	})
}

func artifactToken(e *env) *cobra.Command {
	return group("token", "Tokens that allow downloads without an account",
		artifactTokenCreate(e), artifactTokenList(e),
		deleteCommand(e, "delete ID", "Revoke a token, and end its downloads", op.DeleteDownloadToken, "download token"))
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
	c.Example = "  keepmq artifact token create --names '*' --downloads 100 --expires 2027-06-30\n" +
		"  keepmq artifact token create \"Acme Ltd\" --names 'pump-*@2.*' --expires 30d" +
		"\n  keepmq artifact token create --gateway --group hall-1"
	c.Flags().Int64Var(&in.MaxDownloads, "downloads", 0, "allow this many downloads (default: any number)")
	c.Flags().StringVar(&until, "expires", "", "the last day, a time, or a duration such as 30d (default: no end)")
	c.Flags().StringSliceVar(&names, "names", nil, "the files that it opens, as NAME or NAME@VERSION with * for any characters; required without --gateway")
	c.Flags().BoolVar(&in.Gateway, "gateway", false, "make a hawkBit gateway token, which gets updates for many devices")
	c.Flags().StringVar(&in.Group, "group", "", "with --gateway: only for the devices of this group")
	c.Flags().StringVar(&in.DeviceType, "type", "", "with --gateway: only for the devices of this type")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) (err error) {
		in.Label, in.Names = first(a...), strings.Join(names, ",")
		if c.Flags().Changed("downloads") && in.MaxDownloads < 1 {
			return usage(c, "--downloads must be 1 or more; leave it out for no limit")
		}
		if in.Names == "" && !in.Gateway {
			return usage(c, "--names must say which files the token opens, such as firmware or 'pump-*@2.*'; for all files, give --names '*'")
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
			return e.facts("ID", t.ID, "Token", t.Token, "Names", t.Names, "Downloads", downloads, "Expires", expires,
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
