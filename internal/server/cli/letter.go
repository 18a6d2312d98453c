package cli

import (
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

func letterCommand(e *env) *cobra.Command {
	return group("letter", "The server's outgoing e-mail", letterList(e))
}

type letter struct {
	ID       string    `json:"id"`
	Kind     string    `json:"kind"`
	Org      string    `json:"org"`
	To       string    `json:"to"`
	State    string    `json:"state"`
	Attempts int64     `json:"attempts"`
	Error    string    `json:"error"`
	Created  time.Time `json:"created"`
}

func letterList(e *env) *cobra.Command {
	var p page
	var state string
	c := &cobra.Command{
		Use: "list", Short: "List e-mails and their delivery status, latest first", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			p.add("state", state)
			return show(c.Context(), e, r, "/letters", &p, []string{"CREATED", "KIND", "ORG", "TO", "STATE", "ATTEMPTS", "PROBLEM"}, func(l letter) []string {
				return []string{day(l.Created), l.Kind, l.Org, l.To, l.State, strconv.FormatInt(l.Attempts, 10), l.Error}
			})
		},
	}
	p.flags(c)
	c.Flags().StringVar(&state, "state", "", "only those that are waiting, delivered or failed")
	return c
}
