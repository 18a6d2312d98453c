package cli

import "github.com/spf13/cobra"

func firmwareCommand(e *env) *cobra.Command {
	return group("firmware", "Firmware updates for managed devices", firmwareDownload(e), firmwareUpdate(e))
}

func firmwareDownload(e *env) *cobra.Command {
	var k asking
	var uri, name, version, verifier string
	c := &cobra.Command{
		Use: "download TYPE ID... --uri URI", Short: "Tell devices to download firmware without installing it", Args: args(2, 501),
		Example: "  keepmq firmware download pump p-7 p-8 --uri https://example.com/pump-2.bin --version 2.0 --verifier sha256:1f…\n" +
			"  keepmq firmware update pump p-7 p-8",
		RunE: func(c *cobra.Command, a []string) error {
			in := map[string]string{}
			for n, v := range map[string]string{"uri": uri, "name": name, "version": version, "verifier": verifier} {
				if v != "" {
					in[n] = v
				}
			}
			return k.ask(e, c, "firmware/download", in, a[0], a[1:])
		},
	}
	k.flags(c)
	c.Flags().StringVar(&uri, "uri", "", "where the firmware is")
	c.Flags().StringVar(&name, "name", "", "its name")
	c.Flags().StringVar(&version, "version", "", "its version")
	c.Flags().StringVar(&verifier, "verifier", "", "a checksum or signature that the device verifies")
	_ = c.MarkFlagRequired("uri") // it is there
	return c
}

func firmwareUpdate(e *env) *cobra.Command {
	var k asking
	c := &cobra.Command{
		Use: "update TYPE ID...", Short: "Tell devices to install the downloaded firmware", Args: args(2, 501),
		RunE: func(c *cobra.Command, a []string) error {
			return k.ask(e, c, "firmware/update", nil, a[0], a[1:])
		},
	}
	k.flags(c)
	return c
}
