package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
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
		"Size", bytesOf(float64(x.Size)),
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
				bytesOf(float64(x.Size)),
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
	c.Aliases = []string{"retention"}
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
	c.Aliases = []string{"log"}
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
				bytesOf(float64(x.Bytes)),
				fmt.Sprint(x.Requests),
				fmt.Sprint(x.Complete),
			}
		})
	})
}
