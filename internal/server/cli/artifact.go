package cli

import (
	"fmt"
	"net/http"
	"net/url"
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

// An orgCall is a command at work in one organisation.
type orgCall struct {
	*cobra.Command
	remote    *remote
	org, path string
}

// withOrg makes the RunE of a command that works in an organisation.
func (e *env) withOrg(run func(c orgCall, a []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, a []string) error {
		r, path, err := e.inOrg(c.Context())
		if err != nil {
			return err
		}
		return run(orgCall{c, r, strings.TrimPrefix(path, "/orgs/"), path}, a)
	}
}

// artifactPath takes NAME@VERSION, NAME VERSION or NAME.
func (c orgCall) artifactPath(a []string) string {
	name, version := artifact.Split(strings.Join(a, "@"))
	return join(c.path+"/artifacts", name, version)
}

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
	return &cobra.Command{
		Use: "list [NAME]", Short: "List versions, newest first", Args: args(0, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			return showAll(c.Context(), e, c.remote, c.path+"/artifacts?name="+url.QueryEscape(first(a...)),
				[]string{"NAME", "VERSION", "SIZE", "STATE", "DOWNLOADS", "PUSHED", "SHA-256"}, func(x client.Artifact) []string {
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
		}),
	}
}

func artifactShow(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME[@VERSION]", Short: "Show a version, or the latest", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			return one(c.Context(), e, c.remote, http.MethodGet, c.artifactPath(a), nil, e.artifactFacts)
		}),
	}
}

func artifactQuarantine(e *env) *cobra.Command {
	var in client.Quarantine
	c := &cobra.Command{
		Use: "quarantine NAME@VERSION", Short: "Stop the downloads and rollouts of a version", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			defer e.refreshProof(c)
			return one(c.Context(), e, c.remote, http.MethodPost, c.artifactPath(a)+"/quarantine", in, e.artifactFacts)
		}),
	}
	c.Flags().StringVar(&in.Reason, "reason", "", "the reason, shown to clients that request the file")
	return c
}

func artifactRelease(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "release NAME@VERSION", Short: "End a quarantine", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			defer e.refreshProof(c)
			return one(c.Context(), e, c.remote, http.MethodPost, c.artifactPath(a)+"/release", nil, e.artifactFacts)
		}),
	}
}

func artifactDelete(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "delete NAME@VERSION", Short: "Delete a version; its number stays taken", Args: args(1, 2),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			if err := e.sure(yes, strings.Join(a, "@")); err != nil {
				return err
			}
			if err := c.remote.call(c.Context(), http.MethodDelete, c.artifactPath(a), nil, nil); err != nil {
				return err
			}
			e.refreshProof(c)
			return e.done("Deleted %s.", strings.Join(a, "@"))
		}),
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}

func artifactKeep(e *env) *cobra.Command {
	var in client.RetentionRule
	var all bool
	c := &cobra.Command{
		Use: "keep [NAME]", Aliases: []string{"retention"}, Short: "Show or set which versions are kept", Args: args(0, 1),
		Example: "  keepmq artifact keep firmware --versions 10 --days 90",
		RunE: e.withOrg(func(c orgCall, a []string) error {
			if limited := in.Versions != 0 || in.Days != 0; limited || all {
				if in.Name = first(a...); in.Name == "" || limited && all {
					return usage(c.Command, "give a name, and either --versions and --days or --all")
				}
				if err := c.remote.call(c.Context(), http.MethodPost, c.path+"/artifact-retention", in, nil); err != nil {
					return err
				}
			}
			return showAll(c.Context(), e, c.remote, c.path+"/artifact-retention", []string{"NAME", "VERSIONS", "DAYS"}, func(x client.RetentionRule) []string {
				return []string{x.Name, fmt.Sprint(x.Versions), fmt.Sprint(x.Days)}
			})
		}),
	}
	c.Flags().Int64Var(&in.Versions, "versions", 0, "keep this many of the newest")
	c.Flags().Int64Var(&in.Days, "days", 0, "keep those pushed within this many days")
	c.Flags().BoolVar(&all, "all", false, "remove the rule, and keep every version")
	return c
}

func artifactDownloads(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "downloads [NAME[@VERSION]]", Aliases: []string{"log"}, Short: "Show who downloaded what", Args: args(0, 1),
		RunE: e.withOrg(func(c orgCall, a []string) error {
			name, version, _ := strings.Cut(first(a...), "@")
			p.add("name", name)
			p.add("version", version)
			head := []string{"STARTED", "ARTIFACT", "WHO", "ADDRESS", "SENT", "REQUESTS", "COMPLETE"}
			return show(c.Context(), e, c.remote, c.path+"/artifact-downloads", &p, head,
				func(x client.Download) []string {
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
		}),
	}
	p.flags(c)
	return c
}
