package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func limitPreset(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "preset watson-standard|installation", Short: "Apply a preset of limits to the organisation and its clients", Args: args(1, 1),
		Long: "Apply a preset of limits to the organisation and its clients.\n\n" +
			"watson-standard is what an organisation had in the Standard plan of the Watson IoT\n" +
			"Platform, such as ten messages a second from a device; what it does not have stays. New\n" +
			"organisations with the profile iot-2 have it. installation unsets all: what holds for\n" +
			"everybody in this installation holds.",
		RunE: func(c *cobra.Command, a []string) error {
			r, path, err := e.inLimits(c.Context(), limited{})
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, path+"/preset", map[string]string{"name": a[0]}, e.printLimits(func(l limit) bool { return limitValue(l.Set) != "-" }))
		},
	}
}
