package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Every command accepts a device as TYPE:ID, as device:TYPE:ID, or by its ID alone if no other type has that ID. A command's
// usage line says which arguments are devices, and acceptDeviceNames rewrites them into the form that the command works with.

// A deviceForm is the form in which a command expects a device.
type deviceForm uint8

const (
	notADevice deviceForm = iota
	asPair                // two arguments, TYPE and ID
	asName                // TYPE:ID
	asSource              // TYPE:ID, an ID or a topic, which the server tells apart
	asHolder              // device:TYPE:ID or gateway:TYPE:ID, among other kinds of principals
)

// deviceWords are the words of usage lines that stand for a device.
var deviceWords = map[string]deviceForm{
	"TYPE:ID": asName, "DEVICE": asSource, "WHO": asHolder, "HOLDER": asHolder, "TARGET": asHolder, "CREDENTIAL": asHolder,
}

// deviceFlags are the flags that name a device.
var deviceFlags = map[string]deviceForm{"device": asSource, "gateway": asName, "who": asHolder, "credential": asHolder}

// principalKinds are the prefixes of principals' names. A device type with such a name needs device: in front.
var principalKinds = []string{"device", "gateway", "application", "user", "person", "service", "external", "system", "anonymous"}

// A usageWord is one positional argument in a usage line.
type usageWord struct {
	form     deviceForm
	repeated bool
}

// positionals reads the arguments of a usage line. The two words TYPE ID count as one.
func positionals(use string) []usageWord {
	use, _, _ = strings.Cut(use, " --")
	use, _, _ = strings.Cut(use, " [--")
	if strings.Contains(use, " | ") { // alternatives, which the command tells apart itself
		return nil
	}
	var words []usageWord
	fields := strings.Fields(use)[1:]
	for i := 0; i < len(fields); i++ {
		form := deviceWords[strings.Trim(fields[i], "[].")]
		if strings.HasSuffix(fields[i], "TYPE") && i+1 < len(fields) && strings.HasSuffix(strings.Trim(fields[i+1], "."), "ID") {
			form = asPair
			i++
		}
		words = append(words, usageWord{form, strings.Contains(fields[i], "...")})
	}
	return words
}

// wordAt returns the usageWord for the argument at index i.
func wordAt(words []usageWord, i int) usageWord {
	switch {
	case i < len(words):
		return words[i]
	case len(words) > 0 && words[len(words)-1].repeated:
		return words[len(words)-1]
	}
	return usageWord{}
}

// acceptDeviceNames makes c, and every command below it, accept and complete all spellings of a device.
func (e *env) acceptDeviceNames(c *cobra.Command) {
	for _, below := range c.Commands() {
		e.acceptDeviceNames(below)
	}
	if c.RunE == nil || c.HasSubCommands() {
		return
	}
	words, check, run := positionals(c.Use), c.Args, c.RunE
	e.completeDevices(c, words)
	if slices.ContainsFunc(words, func(w usageWord) bool { return w.form == asPair }) {
		c.Use = strings.NewReplacer("GATEWAY-TYPE GATEWAY-ID", "GATEWAY", "TYPE ID", "TYPE:ID").Replace(c.Use)
		c.Args = func(c *cobra.Command, given []string) error {
			if inPairs(c, check, words, given) {
				return nil
			}
			return args(len(words), maxWords(words, given))(c, given)
		}
	}
	c.RunE = func(c *cobra.Command, given []string) error {
		if err := e.respellFlags(c); err != nil {
			return err
		}
		if inPairs(c, check, words, given) {
			return run(c, given)
		}
		respelt, err := e.respellArgs(c, words, given)
		if err != nil {
			return err
		}
		if check != nil {
			if err := check(c, respelt); err != nil {
				return err
			}
		}
		return run(c, respelt)
	}
}

func maxWords(words []usageWord, given []string) int {
	if words[len(words)-1].repeated {
		return len(given)
	}
	return len(words)
}

// inPairs reports whether the arguments name their devices with two words, as in "sensor hall-1".
func inPairs(c *cobra.Command, check cobra.PositionalArgs, words []usageWord, given []string) bool {
	at := slices.IndexFunc(words, func(w usageWord) bool { return w.form == asPair })
	return at >= 0 && check(c, given) == nil && !strings.Contains(given[at], ":")
}

// respellArgs rewrites the arguments, when each of them matches one word of the usage line.
func (e *env) respellArgs(c *cobra.Command, words []usageWord, given []string) ([]string, error) {
	var out []string
	var firstType string
	for i, text := range given {
		word := wordAt(words, i)
		if c.Parent().Name() == "lock" && given[0] != "principal" {
			word.form = notADevice
		}
		name, err := e.respell(c, word.form, text)
		if err != nil {
			return nil, err
		}
		if word.form != asPair {
			out = append(out, name)
			continue
		}
		typ, id, _ := strings.Cut(name, ":")
		switch {
		case i < len(words):
			out, firstType = append(out, typ, id), typ
		case typ == firstType:
			out = append(out, id)
		default:
			return nil, usage(c, "the devices must be of one type, but %s is not a %s; run the command once for each type", name, firstType)
		}
	}
	return out, nil
}

// respellFlags rewrites the values of the flags that name devices.
func (e *env) respellFlags(c *cobra.Command) error {
	for name, form := range deviceFlags {
		flag := c.Flags().Lookup(name)
		if flag == nil || !flag.Changed {
			continue
		}
		if strings.Contains(flag.Usage, "TYPE:ID") && form == asSource {
			form = asName
		}
		var err error
		if list, ok := flag.Value.(sliceFlag); ok {
			err = e.respellList(c, form, list)
		} else if flag.Value.Type() == "string" {
			var text string
			text, err = e.respell(c, form, flag.Value.String())
			if err == nil {
				err = flag.Value.Set(text)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A sliceFlag is the value of a flag that may be repeated.
type sliceFlag interface {
	GetSlice() []string
	Replace([]string) error
}

func (e *env) respellList(c *cobra.Command, form deviceForm, list sliceFlag) error {
	values := list.GetSlice()
	for i, value := range values {
		text, err := e.respell(c, form, value)
		if err != nil {
			return err
		}
		values[i] = text
	}
	return list.Replace(values)
}

// respell returns text in the form that a command wants; a pair comes as TYPE:ID. Where text may
// also be something other than a device, it is changed only if there is such a device.
func (e *env) respell(c *cobra.Command, form deviceForm, text string) (string, error) {
	ctx := c.Context()
	if form == notADevice || text == "" {
		return text, nil
	}
	name := e.withoutKind(ctx, text)
	creates := c.CommandPath() == "keepmq device create" && form == asPair
	switch {
	case form == asSource:
		if name != text && e.exists(ctx, name) {
			return name, nil
		}
		return text, nil
	case form == asHolder:
		return e.asHolder(c, text)
	case strings.Contains(name, ":") && creates:
		return name, nil
	case strings.Contains(name, ":"):
		return e.withType(ctx, name)
	case creates:
		return "", usage(c, "name the new device with its type, as TYPE:ID")
	}
	found, err := e.devicesCalled(ctx, name)
	if err != nil {
		return "", err
	}
	d, err := onlyDevice(found, name)
	return deviceName(d), err
}

// asHolder puts device: or gateway: in front of the name of a device. Other names stay as they are.
func (e *env) asHolder(c *cobra.Command, text string) (string, error) {
	prefix, _, typed := strings.Cut(text, ":")
	serverResolvesIDs := c.Name() == "reach" || c.Parent().Name() == "incident"
	if typed && slices.Contains(principalKinds, prefix) || !typed && serverResolvesIDs {
		return text, nil
	}
	name, err := e.withType(c.Context(), text)
	if err != nil {
		return "", err
	}
	found, _ := e.devicesCalled(c.Context(), name) // after a failure, the command itself says what is wrong
	if len(found) == 0 {
		return text, nil
	}
	d, err := onlyDevice(found, text)
	if d.Class == "Gateway" {
		return "gateway:" + deviceName(d), err
	}
	return "device:" + deviceName(d), err
}

// withoutKind turns device:TYPE:ID and gateway:TYPE:ID into TYPE:ID. The first word may also be the type of a device
// whose ID has colons. It is read that way if a type of that name exists, and the second word is not a type.
func (e *env) withoutKind(ctx context.Context, text string) string {
	kind, name, _ := strings.Cut(text, ":")
	typ, _, typed := strings.Cut(name, ":")
	if kind != "device" && kind != "gateway" || !typed {
		return text
	}
	if e.isType(ctx, kind) && !e.isType(ctx, typ) {
		return text
	}
	return name
}

// withType puts the type in front of an ID that has colons. A name that begins with a type is not changed, so
// that the name of a deleted device never refers to a different device.
func (e *env) withType(ctx context.Context, name string) (string, error) {
	typ, _, hasColon := strings.Cut(name, ":")
	if !hasColon || auth.CheckDeviceID("device", name) != nil {
		return name, nil //nolint:nilerr // it is no ID, and the command checks it as TYPE:ID
	}
	found, _ := e.devicesWithID(ctx, name) // after a failure, the command itself says what is wrong
	if len(found) == 0 || e.isType(ctx, typ) {
		return name, nil
	}
	d, err := onlyDevice(found, name)
	return deviceName(d), err
}

func (e *env) isType(ctx context.Context, typ string) bool {
	r, err := e.inOrg(ctx)
	if err != nil || typ == "" {
		return false
	}
	_, err = r.api().GetType(ctx, r.org, typ)
	return err == nil
}

func deviceName(d client.Device) string { return d.Type + ":" + d.ID }

func (e *env) exists(ctx context.Context, name string) bool {
	found, _ := e.devicesCalled(ctx, name)
	return len(found) > 0
}

// devicesCalled returns the devices that an ID or a TYPE:ID can mean.
func (e *env) devicesCalled(ctx context.Context, name string) ([]client.Device, error) {
	typ, id, typed := strings.Cut(name, ":")
	if !typed {
		typ, id = "", name
	}
	isID := auth.CheckDeviceID("device", id) == nil
	if !isID {
		return nil, nil
	}
	if !typed {
		return e.devicesWithID(ctx, id)
	}
	r, err := e.inOrg(ctx)
	if err != nil {
		return nil, err
	}
	d, err := r.api().GetDevice(ctx, r.org, typ, id)
	if err != nil {
		return nil, err
	}
	return []client.Device{d}, nil
}

// devicesWithID returns the devices of all types that have an ID.
func (e *env) devicesWithID(ctx context.Context, id string) ([]client.Device, error) {
	r, err := e.inOrg(ctx)
	if err != nil {
		return nil, err
	}
	page, err := r.api().ListDevices(ctx, r.org, client.ListDevicesQuery{Limit: 1000, Prefix: id})
	if err != nil {
		return nil, err
	}
	if page.Next != "" {
		return nil, hint("name it with its type, as TYPE:"+id, "too many devices begin with %q to tell which one is meant", id)
	}
	return slices.DeleteFunc(page.Items, func(d client.Device) bool { return d.ID != id }), nil
}

// onlyDevice refuses an ID that means no device, or several.
func onlyDevice(found []client.Device, id string) (client.Device, error) {
	switch len(found) {
	case 0:
		return client.Device{}, hint("keepmq device list shows the devices; name one as TYPE:ID", "device %q not found", id)
	case 1:
		return found[0], nil
	}
	names := mapped(found[:min(len(found), 5)], deviceName)
	return client.Device{}, hint("name one of "+strings.Join(names, ", "), "several devices are called %q", id)
}
