package cli

import (
	"context"
	"encoding/base64"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/server/branding"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// displayFlags are those of keepmq type channel.
type displayFlags struct {
	label, unit, decimals, states string
	reset                         bool
}

// apply changes the fields of d whose flags were given.
func (f displayFlags) apply(c *cobra.Command, d *client.ChannelDisplay) (err error) {
	if f.reset {
		*d = client.ChannelDisplay{Channel: d.Channel}
	}
	if c.Flags().Changed("label") {
		d.Label = f.label
	}
	if c.Flags().Changed("unit") {
		d.Unit = f.unit
	}
	if c.Flags().Changed("decimals") {
		decimals, err := history.ParseDecimals(f.decimals)
		if err != nil {
			return err
		}
		d.Decimals = nil
		if decimals != nil {
			d.Decimals = new(int64(*decimals))
		}
	}
	if c.Flags().Changed("states") {
		d.States, err = history.ParseStates(f.states)
	}
	return err
}

func typeChannel(e *env) *cobra.Command {
	var f displayFlags
	c := newCommand("channel TYPE [CHANNEL]", "Show or set the labels, units and precisions of a type's channels", args(1, 2))
	c.Example = "  keepmq type channel fridge celsius --label Temperature --unit °C --decimals 1\n" +
		"  keepmq type channel fridge door --states 0=closed,1=open"
	c.Flags().StringVar(&f.label, "label", "", "what people see instead of the channel's name")
	c.Flags().StringVar(&f.unit, "unit", "", "the unit of its values")
	c.Flags().StringVar(&f.decimals, "decimals", "", "digits after the point, from 0 to 9")
	c.Flags().StringVar(&f.states, "states", "", "names of values, as in 0=closed,1=open")
	c.Flags().BoolVar(&f.reset, "reset", false, "remove all of these")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if !slices.ContainsFunc([]string{"label", "unit", "decimals", "states", "reset"}, c.Flags().Changed) {
			return answerOf(r.api().ListChannelDisplays(ctx, r.org, a[0])).print(e, e.printDisplays)
		}
		if len(a) < 2 {
			return errs.E(errs.Invalid, "name the channel after the type; keepmq history list shows the channels")
		}
		all, err := r.api().ListChannelDisplays(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		display := client.ChannelDisplay{Channel: a[1]}
		if i := slices.IndexFunc(all.Items, func(d client.ChannelDisplay) bool { return d.Channel == a[1] }); i >= 0 {
			display = all.Items[i]
		}
		if err := f.apply(c, &display); err != nil {
			return err
		}
		change := client.ChannelDisplays{Channels: []client.ChannelDisplay{display}}
		if err := answerOf(r.api().PutChannelDisplays(ctx, r.org, a[0], change)).print(e, e.printDisplays); err != nil {
			return err
		}
		if !f.reset && r.lacksChannel(ctx, a[0], a[1]) {
			e.note("warning: the devices of type %s have other channels, but none called %q so far; --reset removes it again", a[0], a[1])
		}
		return nil
	})
}

// lacksChannel reports whether the first devices of a type have channels, but not this one. In doubt it says no.
func (r *remote) lacksChannel(ctx context.Context, typ, channel string) bool {
	devices, err := r.api().ListDevices(ctx, r.org, client.ListDevicesQuery{Limit: 20, Type: typ})
	if err != nil {
		return false
	}
	hasOthers := false
	for _, d := range devices.Items {
		channels, err := r.api().ListChannels(ctx, r.org, client.ListChannelsQuery{Limit: 1000, Device: d.Type + ":" + d.ID})
		if err != nil {
			return false
		}
		if channels.Next != "" || slices.ContainsFunc(channels.Items, func(x client.Channel) bool { return x.Channel == channel }) {
			return false
		}
		hasOthers = hasOthers || len(channels.Items) > 0
	}
	return hasOthers
}

func (e *env) printDisplays(l client.ListChannelDisplay) error {
	var rows [][]string
	for _, d := range l.Items {
		decimals := ""
		if d.Decimals != nil {
			decimals = strconv.FormatInt(*d.Decimals, 10)
		}
		rows = append(rows, []string{d.Channel, d.Label, d.Unit, decimals, history.FormatStates(d.States)})
	}
	return e.table([]string{"CHANNEL", "LABEL", "UNIT", "DECIMALS", "STATES"}, rows)
}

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
