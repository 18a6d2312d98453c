package cli

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

// deviceInfo is what is said about a device.
type deviceInfo struct {
	Serial       string `json:"serial_number"`
	Manufacturer string `json:"manufacturer"`
	Model        string `json:"model"`
	Description  string `json:"description"`
	Firmware     string `json:"firmware_version"`
	Hardware     string `json:"hardware_version"`
	Place        string `json:"descriptive_location"`
}

func deviceDescribe(e *env) *cobra.Command {
	given := map[string]*string{}
	var metadata string
	c := &cobra.Command{
		Use: "set TYPE ID", Aliases: []string{"describe"}, Short: "Change a device's description, model and other details", Args: args(2, 2),
		Example: "  keepmq device set pump p-7 --serial 4711 --model 'Flow 3'\n  keepmq device set pump p-7 --metadata '{\"floor\": 3}'",
		RunE: func(c *cobra.Command, a []string) error {
			info, change := map[string]string{}, map[string]any{}
			for name, value := range given {
				if c.Flags().Changed(flagOf[name]) {
					info[name] = *value
				}
			}
			if len(info) > 0 {
				change["info"] = info
			}
			if metadata != "" {
				change["metadata"] = json.RawMessage(metadata)
				if !json.Valid([]byte(metadata)) {
					return usage(c, "--metadata must be a JSON object, such as '{\"floor\": 3}'")
				}
			}
			if len(change) == 0 {
				return usage(c, "say what to change, for example --serial 4711")
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, join(org+"/devices", a...), change, e.printDevice)
		},
	}
	for name, flag := range flagOf {
		given[name] = c.Flags().String(flag, "", "its "+flag)
	}
	c.Flags().StringVar(&metadata, "metadata", "", "replace the metadata with this JSON object")
	return c
}

// flagOf says which flag is for which part of deviceInfo.
var flagOf = map[string]string{
	"serial_number": "serial", "manufacturer": "manufacturer", "model": "model", "description": "description",
	"firmware_version": "firmware", "hardware_version": "hardware", "descriptive_location": "place",
}

func deviceConnection(e *env) *cobra.Command {
	type line struct {
		Time    time.Time `json:"time"`
		Message string    `json:"message"`
	}
	type connection struct {
		Connected bool       `json:"connected"`
		Since     *time.Time `json:"since"`
		Protocol  string     `json:"protocol"`
		Address   string     `json:"address"`
		Log       []line     `json:"log"`
	}
	return &cobra.Command{
		Use: "connection TYPE ID", Short: "Show a device's connection state and recent connections", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, join(org+"/devices", a...)+"/connection", nil, func(x connection) error {
				state := "not connected"
				if x.Connected {
					state = "connected"
				}
				if err := e.facts("Device", a[0]+" "+a[1], "State", state, "MQTT", x.Protocol, "Address", x.Address); err != nil {
					return err
				}
				rows := [][]string{}
				for _, l := range x.Log {
					rows = append(rows, []string{l.Time.Local().Format(time.DateTime), l.Message})
				}
				return e.table([]string{"WHEN", "WHAT"}, rows)
			})
		},
	}
}
