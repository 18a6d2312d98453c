package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func typeCommand(e *env) *cobra.Command {
	return group("type", "Device types: what devices of one kind have in common",
		typeCreate(e), typeList(e), typeUpdate(e), typeSuggest(e), typePreview(e), typeChannel(e), typeSchema(e), typeDecoder(e),
		typeCommands(e),
		showCommand(e, "show ID", "Show a device type", op.GetType, e.printType),
		deleteCommand(e, "delete ID", "Delete a device type that has no devices", op.DeleteType, "device type"))
}

func (e *env) printType(t client.DeviceType) error {
	hours := ""
	if t.CertificateHours > 0 {
		hours = itoa(t.CertificateHours) + " hours"
	}
	facts := []string{"Device type", t.ID, "Class", t.Class, "Description", t.Description, "Certificates good for", hours, "Created", day(t.Created)}
	if t.OwnTopicsOnly {
		facts = append(facts, "Standard topics", "none; it gets them with --own-topics-only=false")
	}
	return e.facts(append(facts, mappingFacts(t.Mapping)...)...)
}

func typeCreate(e *env) *cobra.Command {
	var in client.NewDeviceType
	var gateway bool
	var topics mappingFlags
	c := newCommand("create ID", "Create a device type", args(1, 1))
	c.Example = "  keepmq type create sensor\n  keepmq type create plug --preset tasmota\n" +
		"  keepmq type create pressure --from lora --where 'model = \"Milesight EM500-PP\"'\n" +
		"  keepmq type create meter --events 'site/+/{device}/data' --commands 'site/cmd/{device}/{command}'"
	c.Flags().BoolVar(&gateway, "gateway", false, "its devices are gateways, which act for devices attached to them")
	c.Flags().Int64Var(&in.CertificateHours, "certificate-hours", 0, certificateHours)
	c.Flags().StringVar(&in.Description, "description", "", "a name or description to display")
	from := c.Flags().String("from", "", "share the topics of this type; all but one of those that do need --where")
	topics.add(c)
	c.MarkFlagsMutuallyExclusive("from", "preset")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) (err error) {
		if c.Flags().Changed("from") {
			in.Mapping, err = r.api().GetMapping(ctx, r.org, *from)
			if err != nil {
				return err
			}
			in.Mapping.Where, in.Mapping.Adopt, in.Mapping.Register, in.Mapping.KnownOnly = "", nil, 0, false
		}
		in.ID, in.Class = a[0], "Device"
		if gateway {
			in.Class = "Gateway"
		}
		var fields explicit
		if m, given := topics.over(c, in.Mapping); given {
			in.Mapping, fields = m, explicit{"mapping": m} // the server refuses an empty one
		}
		return answerOf(r.apiWith(fields).CreateType(ctx, r.org, in)).print(e, func(t client.DeviceType) error {
			return e.printMappedType(ctx, r, t)
		})
	})
}

func typeList(e *env) *cobra.Command {
	head := []string{"ID", "CLASS", "CREATED", "DESCRIPTION"}
	return pagedCommand(e, "list", "List device types", op.ListTypes, head, func(t client.DeviceType) []string {
		return []string{t.ID, t.Class, day(t.Created), t.Description}
	})
}

const certificateHours = "how long its devices' certificates are valid, 1 to 2160; 0: 24 hours"

func typeUpdate(e *env) *cobra.Command {
	var in client.TypeChange
	var topics mappingFlags
	var unmap bool
	c := newCommand("set ID", "Change the topics, the description or the certificate lifetime of a device type", args(1, 1))
	c.Long = "What you leave out stays. A template flag replaces all templates of its kind, and an empty one removes them."
	c.Example = "  keepmq type set meter --presence 'site/+/{device}/status' --confine\n  keepmq type set meter --certificate-hours 720"
	c.Flags().Int64Var(&in.CertificateHours, "certificate-hours", 0, certificateHours)
	description := c.Flags().String("description", "", "a name or description to display")
	c.Flags().BoolVar(&unmap, "unmap", false, "take the mapping from the type; its devices and their history stay")
	ownOnly := c.Flags().Bool("own-topics-only", false, "leave the type's topics below iot-2/ to the topic rules; =false gives it the standard topics")
	topics.add(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		_, remaps := topics.over(c, client.Mapping{})
		hours := c.Flags().Changed("certificate-hours")
		in.Description = ifGiven(c, "description", *description)
		in.OwnTopicsOnly = ifGiven(c, "own-topics-only", *ownOnly)
		settings := hours || in.Description != nil || in.OwnTopicsOnly != nil
		switch {
		case !remaps && !unmap && !settings:
			return usage(c, "say what to change, such as --events or --certificate-hours")
		case remaps && unmap, settings && (remaps || unmap):
			return usage(c, "change one thing at a time: the topics, --unmap or the other settings")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if hours {
			return answerOf(r.api().UpdateType(ctx, r.org, a[0], in)).print(e, e.printType)
		}
		if unmap {
			if err := r.api().DeleteMapping(ctx, r.org, a[0]); err != nil {
				return err
			}
			return answerOf(r.api().GetType(ctx, r.org, a[0])).print(e, e.printType)
		}
		now, err := r.api().GetType(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		if settings {
			in.CertificateHours = now.CertificateHours
			return answerOf(r.api().UpdateType(ctx, r.org, a[0], in)).print(e, e.printType)
		}
		m, _ := topics.over(c, now.Mapping)
		return answerOf(r.api().PutMapping(ctx, r.org, a[0], m)).print(e, func(t client.DeviceType) error {
			return e.printMappedType(ctx, r, t)
		})
	})
}
