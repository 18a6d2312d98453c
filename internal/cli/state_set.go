package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/device/desired/document"
)

// A stateChange holds the flags that keepmq state set and unset share.
type stateChange struct {
	stateTarget
	ifVersion  int64
	minVersion int64
	wait       time.Duration
	replace    bool
	dryRun     *bool
}

func (f *stateChange) flags(c *cobra.Command) {
	f.stateTarget.flags(c)
	f.dryRun = dryRunFlag(c)
	c.Flags().Int64Var(&f.ifVersion, "if-version", 0, "refuse the change unless this is the current version")
	c.Flags().Int64Var(&f.minVersion, "min-version", 0, "raise the version to at least this, for a device that comes from another server")
	c.Flags().Var(duration.NewFlag(&f.wait, 0), "wait", "wait until the device, or every device, has caught up; at most 5 minutes, or as in --wait=1h")
	c.Flags().Lookup("wait").NoOptDefVal = "5m"
}

func stateSet(e *env) *cobra.Command {
	var f stateChange
	var file string
	var texts []string
	c := newCommand("set {DEVICE | --type TYPE | --group GROUP} [KEY=VALUE...]",
		"Set desired values of a device, or defaults", args(0, math.MaxInt))
	c.Long = "A value is read as JSON, and is a string if it is not JSON: 30 is a number, while eco and 0042 are strings.\n" +
		"Dots separate nested keys. Other keys stay as they are, and an array is replaced whole."
	c.Example = "  keepmq state set pump-7 interval=30 wifi.ssid=Plant --string wifi.password=12345678 --wait\n" +
		"  keepmq state set --type router --file router.json --replace"
	f.flags(c)
	c.Flags().StringArrayVar(&texts, "string", nil, "KEY=VALUE whose value is a string even if it looks like a number; may be repeated")
	c.Flags().StringVarP(&file, "file", "f", "", "take the values from a JSON object in this file; - is standard input")
	c.Flags().BoolVar(&f.replace, "replace", false, "delete the keys that are not given")
	return withRun(c, func(_ context.Context, a []string) error {
		pairs, err := f.take(e, c, a)
		if err != nil {
			return err
		}
		if len(pairs)+len(texts) == 0 && file == "" {
			return usage(c, "give KEY=VALUE, --string or --file")
		}
		if file == "-" && e.tokenStdin {
			return usage(c, "standard input is the file or the token, not both")
		}
		patch, err := e.readStateFile(file)
		if err != nil {
			return err
		}
		for i, pair := range append(pairs, texts...) {
			path, value, err := parseAssignment(pair, i >= len(pairs))
			if err != nil {
				return usage(c, "%s", errs.Message(err))
			}
			patch = patch.With(path, value)
		}
		if _, ok := patch.At(document.Path{"state", "desired"}); ok && file != "" {
			e.note("The keys begin with state.desired. If the file is a whole AWS shadow, run this again with --replace and only that object.")
		}
		return f.apply(e, c, patch)
	})
}

// readStateFile returns the object in a file, or no object if name is empty.
func (e *env) readStateFile(name string) (document.Object, error) {
	if name == "" {
		return nil, nil
	}
	text, err := e.read(name)
	if err != nil {
		return nil, err
	}
	values, err := document.Parse(textfile.Text(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return values, nil
}

// parseAssignment reads KEY=VALUE. Its errors do not repeat the value.
func parseAssignment(pair string, asString bool) (document.Path, document.Field, error) {
	key, text, ok := strings.Cut(pair, "=")
	if _, err := duration.Parse(pair); err == nil {
		return nil, document.Field{}, errs.E(errs.Invalid, "to wait that long, write --wait=%s", pair)
	}
	if !ok || !utf8.ValidString(pair) {
		return nil, document.Field{}, errs.E(errs.Invalid, "write each value as KEY=VALUE in UTF-8, without blanks around the =")
	}
	path, err := document.ParsePath(key)
	if err != nil {
		return nil, document.Field{}, err
	}
	if slices.ContainsFunc(path[1:], isIndex) {
		return nil, document.Field{}, errs.E(errs.Invalid,
			"%s: an element of an array cannot be set alone; give the whole array, or for a key that is a number, its object as JSON", key)
	}
	value := []byte(text)
	meantAsJSON := json.Valid(value) || strings.IndexAny(text, `{["`) == 0
	if asString || !meantAsJSON {
		value = document.Encode(text)
	}
	f, err := document.ParseField(value)
	if err != nil {
		return nil, f, errs.E(errs.Invalid, "%s: %s; for a string, use --string", key, errs.Message(err))
	}
	return path, f, nil
}

func isIndex(key string) bool {
	_, err := strconv.ParseUint(key, 10, 32)
	return err == nil
}

func stateUnset(e *env) *cobra.Command {
	var f stateChange
	c := newCommand("unset {DEVICE | --type TYPE | --group GROUP} KEY...",
		"Remove desired values of a device, or defaults", args(1, math.MaxInt))
	c.Long = "A default applies again once the device's own value is removed. Without one, the device keeps its setting."
	f.flags(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		keys, err := f.take(e, c, a)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			return usage(c, "name the keys to remove")
		}
		patch, err := f.removal(ctx, e, keys)
		if err != nil {
			return err
		}
		return f.apply(e, c, patch)
	})
}

// removal returns the patch that removes keys. It refuses a key that is not set, since that may be misspelt or come from a default.
func (t stateTarget) removal(ctx context.Context, e *env, keys []string) (patch document.Object, err error) {
	r, err := e.inOrg(ctx)
	if err != nil {
		return nil, err
	}
	state, err := t.get(ctx, r)
	if err != nil {
		return nil, err
	}
	if t.device == "" {
		state.Own = state.Desired
	}
	own, err := document.Parse(state.Own)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		path, err := document.ParsePath(key)
		if err != nil {
			return nil, err
		}
		if _, ok := own.At(path); !ok {
			return nil, hint("keepmq state show says where each value comes from", "%s is not set there, so nothing was removed", key)
		}
		patch = patch.With(path, document.Null)
	}
	return patch, nil
}

// preview is the dry run of a change of defaults.
func (f stateChange) preview(e *env, c *cobra.Command, r *remote) error {
	if f.device != "" {
		return usage(c, "--dry-run counts the devices of --type or --group")
	}
	chosen, err := sampleDevices(c.Context(), r, f.typ, f.group, "")
	if err != nil {
		return err
	}
	return e.printDryRun("change the defaults of", chosen)
}

// apply sends a change, waits if that was asked for, and prints the result.
func (f stateChange) apply(e *env, c *cobra.Command, patch document.Object) error {
	if f.wait < 0 {
		return usage(c, "--wait must not be negative")
	}
	ctx := c.Context()
	r, err := e.inOrg(ctx)
	if err != nil {
		return err
	}
	if *f.dryRun {
		return f.preview(e, c, r)
	}
	in := client.StateChange{Desired: patch.JSON(), Replace: &f.replace}
	if c.Flags().Changed("if-version") {
		in.IfVersion = &f.ifVersion
	}
	in.MinVersion = ifGiven(c, "min-version", f.minVersion)
	stored, err := f.update(ctx, r, in)
	if err != nil {
		return err
	}
	raw := e.last.answer
	var unfinished error
	if f.wait > 0 {
		e.note("stored; waiting at most %v", f.wait)
		if f.device != "" {
			raw, unfinished = f.awaitDevice(ctx, r, stored)
		} else {
			unfinished = f.awaitAll(ctx, r)
		}
	}
	if err := e.printStateOf(f.stateTarget, raw); err != nil {
		return err
	}
	return unfinished
}

// awaitDevice waits until the device has reported the values that were desired in a state, and returns its latest state.
func (f stateChange) awaitDevice(ctx context.Context, r *remote, first client.DesiredState) (latest []byte, err error) {
	latest = r.last.answer
	wanted, err := document.Parse(first.Desired)
	if err != nil {
		return latest, err
	}
	var now client.DesiredState
	done, err := pollUntil(ctx, f.wait, time.Second, func() (bool, error) {
		state, err := f.get(ctx, r)
		if err != nil {
			return false, err
		}
		now, latest = state, r.last.answer
		return now.CaughtUp, nil
	})
	if err != nil {
		return latest, err
	}
	if !done {
		return latest, hint("the change stays, and the device gets it when it subscribes", "the device has not caught up in %v", f.wait)
	}
	reported, err := document.Parse(now.Reported)
	if err == nil && !bytes.Equal(now.Desired, first.Desired) && len(document.Diff(wanted, reported)) > 0 {
		err = hint("see: keepmq audit list", "the desired values were changed again before the device had reported these")
	}
	return latest, err
}

// awaitAll waits until no device of the type or the group lags.
func (f stateChange) awaitAll(ctx context.Context, r *remote) error {
	var found client.ListLaggingDevice
	done, err := pollUntil(ctx, f.wait, 3*time.Second, func() (done bool, err error) {
		found, err = readLagging(ctx, r, client.ListLaggingDevicesQuery{Type: f.typ, Group: f.group, Limit: 1})
		return len(found.Items) == 0, err
	})
	if err != nil || done {
		return err
	}
	return hint("the change stays; see: keepmq state lagging", "not all devices have caught up in %v, such as %s", f.wait, found.Items[0].Device)
}

// pollUntil polls until the result is true or the time limit has passed. It keeps polling while the server restarts.
func pollUntil(ctx context.Context, limit, longestPause time.Duration, ask func() (bool, error)) (bool, error) {
	deadline := time.Now().Add(limit)
	pause := sleep.Backoff{Min: 50 * time.Millisecond, Max: longestPause}
	for {
		done, err := ask()
		if err == nil && done || isFinal(err) || time.Now().After(deadline) {
			return done && err == nil, err
		}
		if !pause.Wait(ctx) {
			return false, ctx.Err()
		}
	}
}
