package cli

import (
	"context"
	"encoding/base64"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/branding"
)

func orgBrand(e *env) *cobra.Command {
	var colour, logo string
	c := newCommand("brand", "Show or set the colour and logo of the organisation's pages", args(0, 0))
	c.Flags().StringVar(&colour, "colour", "", `a colour such as '#1d4ed8'; "" for the default`)
	c.Flags().StringVar(&logo, "logo", "", `a PNG, JPEG, WebP or SVG file; "" for the default`)
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		change := client.BrandChange{Colour: ifGiven(c, "colour", colour)}
		if c.Flags().Changed("logo") {
			content, err := readLogo(logo)
			if err != nil {
				return err
			}
			change.Logo = &content
		}
		if change == (client.BrandChange{}) {
			return answerOf(r.api().GetBrand(ctx, r.org)).print(e, e.printBrand)
		}
		return answerOf(r.api().UpdateBrand(ctx, r.org, change)).print(e, e.printBrand)
	})
}

// readLogo returns the content of a logo's file in base64, or "" if none is named.
func readLogo(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	file, err := readUpTo(name, branding.MaxLogo)
	if err == nil && len(file) == 0 {
		return "", errs.E(errs.Invalid, "the logo's file is empty")
	}
	return base64.StdEncoding.EncodeToString(file), err
}

func (e *env) printBrand(b client.Brand) error {
	colour, logo := b.Colour, "your own"
	if colour == "" {
		colour = "default"
	}
	if b.Logo == "" {
		logo = "default"
	}
	return e.facts("Colour", colour, "Logo", logo)
}
