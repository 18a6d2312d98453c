package cli

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func enrolmentCommand(e *env) *cobra.Command {
	return group("enrolment", "Enrol many devices with one token",
		enrolmentCreate(e), enrolmentList(e), enrolmentDevices(e), enrolmentEnd(e))
}

type batch struct {
	ID       string     `json:"id"`
	Types    []string   `json:"types"`
	Names    string     `json:"names"`
	Devices  int        `json:"devices"`
	Enrolled int        `json:"enrolled"`
	Expires  time.Time  `json:"expires"`
	Ended    *time.Time `json:"ended"`
	Token    string     `json:"token"`
}

func (b batch) until() string {
	if b.Ended != nil {
		return "ended"
	}
	return day(b.Expires)
}

func enrolmentCreate(e *env) *cobra.Command {
	var devices int
	var names, description string
	var life time.Duration
	c := &cobra.Command{
		Use: "create TYPE... --devices N", Short: "Create an enrolment token for up to N devices", Args: args(1, 20),
		Long: "Create a token that lets up to N devices register and enrol.\n\n" +
			"Each device sends its type, id and a certificate request, which binds the name to its key.\n" +
			"The token works only while its creator may create devices. For an existing device, use\n" +
			"keepmq device enrol.",
		Example: "  keepmq enrolment create sensor --devices 500 --names 'hall-*' --for 720h",
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			in := map[string]any{"types": a, "devices": devices, "names": names, "description": description, "ttl_seconds": int(life / time.Second)}
			return one(c.Context(), e, r, http.MethodPost, org+"/enrolments", in, func(b batch) error {
				return e.facts("Enrolment", b.ID, "Token", b.Token, "Devices", fmt.Sprint(b.Devices), "Valid until", day(b.Expires))
			})
		},
	}
	c.Flags().IntVar(&devices, "devices", 0, "how many may enrol, 1 to 100000")
	c.Flags().StringVar(&names, "names", "", "what their ids must look like: * is any characters, ? is one (default: anything)")
	c.Flags().StringVar(&description, "description", "", "what it is for")
	c.Flags().DurationVar(&life, "for", 7*24*time.Hour, "how long it is valid, 1m to 8784h")
	warnOfEmpty(c, "names")
	_ = c.MarkFlagRequired("devices") // it is there
	return c
}

func enrolmentList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List enrolment tokens", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return showAll(c.Context(), e, r, org+"/enrolments", []string{"ID", "TYPES", "NAMES", "ENROLLED", "UNTIL"}, func(b batch) []string {
				return []string{b.ID, strings.Join(b.Types, " "), first(b.Names, "*"), fmt.Sprintf("%d of %d", b.Enrolled, b.Devices), b.until()}
			})
		},
	}
}

type batchDevice struct {
	Type    string    `json:"type"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Address string    `json:"address"`
}

func enrolmentDevices(e *env) *cobra.Command {
	var p page
	c := &cobra.Command{
		Use: "devices ID", Short: "List the devices that enrolled with a token", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return show(c.Context(), e, r, join(org+"/enrolments", a[0])+"/devices", &p, []string{"TYPE", "ID", "ENROLLED", "FROM"}, func(d batchDevice) []string {
				return []string{d.Type, d.ID, day(d.Time), d.Address}
			})
		},
	}
	p.flags(c)
	return c
}

func enrolmentEnd(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "end ID", Short: "Revoke an enrolment token; enrolled devices stay", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join(org+"/enrolments", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Revoked the enrolment token %s.", a[0])
		},
	}
}
