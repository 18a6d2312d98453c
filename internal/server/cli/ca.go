package cli

import (
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

type issuingAuthority struct {
	Serial, Role string
	Ends         time.Time
	Signs, Shown bool
	HasKey       bool `json:"has_key"`
	Due          bool
	Devices      int64
}

func (e *env) printAuthorities(l list[issuingAuthority]) error {
	rows := make([][]string, 0, len(l.Items))
	for _, a := range l.Items {
		state, devices, key := "former", "", "here"
		if a.Signs {
			state = "signs"
		}
		if a.Shown {
			state += ", in the server's chain"
		}
		if a.Due {
			state += "; the next is due: keepmq ca request"
		}
		if a.Role == "root" {
			devices = strconv.FormatInt(a.Devices, 10)
		}
		if !a.HasKey {
			key = "elsewhere"
		}
		rows = append(rows, []string{a.Role, a.Serial, a.Ends.UTC().Format(time.DateOnly), key, devices, state})
	}
	return e.table([]string{"ROLE", "SERIAL", "ENDS", "KEY", "DEVICES", "STATE"}, rows)
}

func caStatus(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Aliases: []string{"status"}, Short: "Show the authorities, and how many devices depend on each root", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, "/server/authorities", nil, e.printAuthorities)
		},
	}
}

func caRotate(e *env) *cobra.Command {
	var root bool
	c := &cobra.Command{
		Use: "rotate", Short: "Replace the issuing authority, or the root as well", Args: args(0, 0),
		Long: "Existing certificates stay valid. After --root, /api/v1/ca.pem holds both roots and the\n" +
			"server's chain still ends at the old one. Edge agents fetch the new root when they renew.\n" +
			"Distribute ca.pem to all other clients, then retire the old root.",
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			in := map[string]string{"role": "issuing"}
			if root {
				in["role"] = "root"
			}
			return one(c.Context(), e, r, http.MethodPost, "/server/authorities", in, e.printAuthorities)
		},
	}
	c.Flags().BoolVar(&root, "root", false, "a new root, too")
	return c
}

func caRetire(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "retire SERIAL", Short: "Stop trusting an old root and destroy its key", Args: args(1, 1),
		Long: "This is refused while a device's newest certificate depends on the root. The server cannot\n" +
			"detect password clients that trust only the old root: they will fail to connect\n" +
			"afterwards.",
		RunE: func(c *cobra.Command, a []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			if err := e.sure(yes, "root "+a[0]); err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join("/server/authorities", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Retired root %s.", a[0])
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}
