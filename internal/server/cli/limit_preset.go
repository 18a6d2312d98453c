package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func limitPreset(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "preset watson-standard|installation", Short: "Apply a preset of limits to the organisation and its clients", Args: args(1, 1),
		Long: "Apply a preset of limits to the organisation and its clients.\n\n" +
			"watson-standard matches the Watson IoT Platform's Standard plan, such as ten messages a\n" +
			"second per device, and leaves other limits unchanged. New iot-2 organisations start with\n" +
			"it. installation resets all limits to the server's.",
		RunE: func(c *cobra.Command, a []string) error {
			r, path, err := e.inLimits(c.Context(), limited{})
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, path+"/preset", map[string]string{"name": a[0]}, e.printLimits(func(l limit) bool { return limitValue(l.Set) != "-" }))
		},
	}
}
