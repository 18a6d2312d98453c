package cli

import (
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

type invitation struct {
	ID      string    `json:"id"`
	Email   string    `json:"email"`
	Role    string    `json:"role"`
	Limited bool      `json:"limited"`
	Groups  []string  `json:"groups"`
	Teams   []string  `json:"teams"`
	Expires time.Time `json:"expires"`
	Code    string    `json:"code"`
	Mail    string    `json:"mail"`
	Problem string    `json:"mail_problem"`
}

func memberInvite(e *env) *cobra.Command {
	var x rights
	var life time.Duration
	var teams []string
	var byHand bool
	c := &cobra.Command{
		Use: "invite EMAIL", Aliases: []string{"create"}, Short: "Invite a person by e-mail or with a one-time code", Args: args(1, 1),
		Long: "If the server sends e-mail, the person gets a link. Otherwise, or with --by-hand, the code is printed, and you\n" +
			"give it to them. Whoever has the code becomes a member: with keepmq member join if they have signed in already,\nelse with keepmq login --join NAME.",
		RunE: func(c *cobra.Command, a []string) error {
			in := x.in()
			in["email"], in["ttl_seconds"] = a[0], int64(life/time.Second)
			if len(teams) > 0 {
				in["teams"] = teams
			}
			if byHand {
				in["by_mail"] = false
			}
			mailed := false
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			err = one(c.Context(), e, r, http.MethodPost, org+"/invitations", in, func(i invitation) error {
				mailed = i.Mail != ""
				return e.facts("Invitation", i.ID, "For", i.Email, "Role", i.Role, "Devices", inGroups(i.Limited, i.Groups),
					"Teams", strings.Join(i.Teams, " "), "Valid until", i.Expires.UTC().Format(time.RFC3339), "Code", i.Code)
			})
			if err == nil && x.isLimited() {
				e.warnOfWiderTeams(c.Context(), r, org, teams)
			}
			if err == nil && !e.json {
				if mailed {
					e.note("The e-mail is queued; keepmq member invitations shows its delivery status.")
				} else {
					e.note("The code is shown only once and works once. Give it to this person only.")
				}
			}
			return err
		},
	}
	x.flags(c, "PD_READER_USER")
	c.Flags().StringSliceVar(&teams, "team", nil, "a team to add them to; repeatable")
	c.Flags().BoolVar(&byHand, "by-hand", false, "send no e-mail; print the code")
	c.Flags().DurationVar(&life, "ttl", 7*24*time.Hour, "how long the code is valid")
	return c
}

func memberInvitations(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "invitations", Short: "List the open invitations", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return showAll(c.Context(), e, r, org+"/invitations", []string{"ID", "EMAIL", "ROLE", "GOOD UNTIL", "E-MAIL", "PROBLEM"}, func(i invitation) []string {
				return []string{i.ID, i.Email, i.Role, day(i.Expires), i.Mail, i.Problem}
			})
		},
	}
}

func memberUninvite(e *env) *cobra.Command {
	return deletion(e, "invitation", "uninvite ID", "Withdraw an invitation", "invitations")
}

func memberJoin(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "join", Short: "Accept an invitation; the code comes on standard input", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			code, err := e.code()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, "/me/memberships", map[string]any{"code": linkCode(code)}, e.printMember)
		},
	}
}
