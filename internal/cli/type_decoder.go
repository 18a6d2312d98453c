package cli

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

func typeDecoder(e *env) *cobra.Command {
	return group("decoder", "How a type's binary payloads become JSON", typeDecoderSet(e), typeDecoderShow(e), typeDecoderTry(e), typeDecoderDelete(e))
}

// decoderFlags are the flags that describe a decoder.
type decoderFlags struct {
	in                      client.Decoder
	protobuf, descriptorSet string
	protoPath               []string
}

func (f *decoderFlags) addTo(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&f.in.Layout, "layout", "", "the fields of packed bytes, such as 'celsius:i16be, humidity:u8'")
	flags.StringVar(&f.protobuf, "protobuf", "", "a .proto file; its imports are sent too")
	flags.StringArrayVar(&f.protoPath, "proto-path", nil, "a folder with imports, besides the file's and the current one; may be repeated")
	flags.StringVar(&f.descriptorSet, "descriptor-set", "", "a file from protoc --include_imports --descriptor_set_out")
	flags.StringVar(&f.in.Message, "message", "", "the Protobuf message that the devices send, if the schema has several")
	flags.StringVar(&f.in.Field, "field", "", "the JSON field that has the bytes, such as uplink.data")
	flags.StringVar(&f.in.Encoding, "encoding", "", "hex or base64, if the field or the whole payload is such a text")
	flags.StringVar(&f.in.PortField, "port-field", "", "the JSON field that has the LoRaWAN port")
}

// countGiven returns how many of some flags are on the command line.
func countGiven(c *cobra.Command, names ...string) (n int) {
	for _, name := range names {
		if c.Flags().Changed(name) {
			n++
		}
	}
	return n
}

// read returns the decoder with the content of its files.
func (f *decoderFlags) read(c *cobra.Command) (d client.Decoder, err error) {
	if countGiven(c, "layout", "protobuf", "descriptor-set") != 1 {
		return d, usage(c, "give one of --layout, --protobuf and --descriptor-set")
	}
	d = f.in
	switch {
	case f.protobuf != "":
		d.Files, err = readProtoFiles(f.protobuf, f.protoPath)
	case f.descriptorSet != "":
		var raw []byte
		raw, err = readBinaryFile(f.descriptorSet, decoder.MaxSchema)
		d.DescriptorSet = base64.StdEncoding.EncodeToString(raw)
	}
	return d, err
}

func readBinaryFile(name string, limit int) ([]byte, error) {
	file, err := textfile.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, int64(limit)+1))
	if len(raw) > limit {
		return nil, hint("check that it is the right file", "%s has more than %d KiB", name, limit>>10)
	}
	return raw, err
}

// readProtoFiles returns a .proto file and all that it imports, by the names that import them.
func readProtoFiles(path string, folders []string) (map[string]string, error) {
	folders = slices.Concat(folders, []string{filepath.Dir(path), "."})
	files := map[string]string{}
	err := addProtoFile(files, filepath.Base(path), path, folders)
	return files, err
}

func addProtoFile(files map[string]string, name, path string, folders []string) error {
	raw, err := readBinaryFile(path, decoder.MaxSchema)
	if err != nil {
		return err
	}
	text := textfile.Text(raw)
	if bytes.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		return hint("give a compiled schema with --descriptor-set", "%s is not a .proto file", path)
	}
	files[name] = strings.ReplaceAll(string(text), "\r\n", "\n")
	for _, imported := range decoder.Imports(files[name]) {
		if _, known := files[imported]; known || decoder.IsStandard(imported) {
			continue
		}
		// A vendor's schema must not make the command upload other files.
		if !fs.ValidPath(imported) || !filepath.IsLocal(imported) || !strings.HasSuffix(imported, ".proto") {
			return hint("an import is a .proto file below a --proto-path, without . or .. in its path", "%s cannot import %q", path, imported)
		}
		i := slices.IndexFunc(folders, func(folder string) bool {
			_, err := os.Stat(filepath.Join(folder, imported))
			return err == nil
		})
		if i < 0 {
			return hint("name its folder with --proto-path", "%s imports %q, which was not found", path, imported)
		}
		if err := addProtoFile(files, imported, filepath.Join(folders[i], imported), folders); err != nil {
			return err
		}
	}
	return nil
}

func typeDecoderSet(e *env) *cobra.Command {
	var flags decoderFlags
	c := newCommand("set TYPE", "Decode a type's payloads by a layout or a Protobuf schema", args(1, 1))
	c.Long = "Options that you leave out stay as they are. History, validation and routes then see JSON. Subscribers still get the original bytes."
	c.Example = "  keepmq type decoder set tracker --protobuf tracker.proto --message Position\n" +
		"  keepmq type decoder set probe --layout 'celsius:i16be, humidity:u8, battery:u16le'"
	flags.addTo(c)
	c.Flags().StringArrayVar(&flags.in.Events, "event", nil, "decode only events with this name; may be repeated")
	keepsEvents := allEventsFlag(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		in, err := flags.read(c)
		if err != nil {
			return err
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		before, err := r.api().GetDecoder(ctx, r.org, a[0])
		if err := resource.UnlessAbsent(err); err != nil {
			return err
		}
		omitted := func(flag string) bool { return !c.Flags().Changed(flag) }
		takeIf(keepsEvents(), &in.Events, before.Events)
		takeIf(omitted("message") && in.Layout == "", &in.Message, before.Message)
		takeIf(omitted("field"), &in.Field, before.Field)
		takeIf(omitted("encoding"), &in.Encoding, before.Encoding)
		takeIf(omitted("port-field"), &in.PortField, before.PortField)
		return answerOf(r.api().PutDecoder(ctx, r.org, a[0], in)).print(e, func(d client.Decoder) error { return e.printDecoder(a[0], d) })
	})
}

func (e *env) printDecoder(typ string, d client.Decoder) error {
	schema := strings.Join(slices.Sorted(maps.Keys(d.Files)), ", ")
	if d.DescriptorSet != "" {
		schema = "a descriptor set"
	}
	facts := []string{"Type", typ, "Decodes", first(strings.Join(d.Events, ", "), "all events")}
	for _, fact := range [][]string{
		{"Layout", strings.Join(strings.Fields(d.Layout), " ")}, {"Protobuf", schema}, {"Message", d.Message},
		{"Field", d.Field}, {"Encoding", d.Encoding}, {"Port field", d.PortField},
	} {
		if fact[1] != "" {
			facts = append(facts, fact...)
		}
	}
	return e.facts(facts...)
}

// A shownDecoder is a decoder with the failures that the caller may see.
type shownDecoder struct {
	client.Decoder
	Failures []client.DecoderFailure `json:"failures,omitempty"`
}

func typeDecoderShow(e *env) *cobra.Command {
	c := newCommand("show TYPE", "Show a type's decoder, and recent payloads that did not decode", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		d, err := r.api().GetDecoder(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		failures, err := r.api().ListDecoderFailures(ctx, r.org, a[0])
		if hasStatus(err, http.StatusForbidden) {
			e.note("Payloads that did not decode are shown only with the permission event:receive.")
		} else if err != nil {
			return err
		}
		if recording, err := r.api().GetRecording(ctx, r.org); err == nil && recording.Enabled != nil && !*recording.Enabled {
			e.note("History is off, so payloads that do not decode are not listed here. Turn it on with: keepmq history enable")
		}
		return answerOf(shownDecoder{d, failures.Items}, nil).print(e, func(shown shownDecoder) error {
			if err := e.printDecoder(a[0], shown.Decoder); err != nil {
				return err
			}
			return e.printDecoderFailures(shown.Failures)
		})
	})
}

func (e *env) printDecoderFailures(all []client.DecoderFailure) error {
	for _, f := range all {
		if _, err := fmt.Fprintln(e.out); err != nil {
			return err
		}
		shown := first(f.Hex, "none")
		if len(f.Hex) < 2*int(f.Size) {
			shown += fmt.Sprintf("... (%d in all)", f.Size)
		}
		shown = first(f.DataHex, shown)
		if f.Port != 0 {
			shown += fmt.Sprintf(" on port %d", f.Port)
		}
		err := e.facts("Device", f.Device, "Not decoded", fmt.Sprint(f.Count), "Last", day(f.ReceivedAt), "Reason", f.Reason, "Bytes", shown)
		if err != nil {
			return err
		}
	}
	return nil
}

func typeDecoderTry(e *env) *cobra.Command {
	var flags decoderFlags
	var port uint8
	c := newCommand("try TYPE", "Show what a decoder makes of a payload", args(1, 1))
	c.Long = "It changes nothing. It uses the type's decoder, or the one that the flags describe."
	c.Example = "  keepmq type decoder try probe --hex 00e737b80b\n  keepmq type decoder try tracker --protobuf tracker.proto --file position.bin"
	flags.addTo(c)
	c.Flags().String(decoder.Hex, "", "the payload in hex, such as 00e737 or '00 E7 37'")
	c.Flags().String(decoder.Base64, "", "the payload in Base64")
	c.Flags().String("text", "", "the payload, if it is JSON or another text")
	c.Flags().String("file", "", "a file with the payload")
	c.Flags().Uint8Var(&port, "port", 0, "the LoRaWAN port of bytes without their JSON message")
	return withRun(c, func(ctx context.Context, a []string) error {
		raw, err := readDecoderSample(c)
		if err != nil {
			return err
		}
		trial := client.DecoderTrial{Hex: hex.EncodeToString(raw), Port: int64(port)}
		if countGiven(c, "layout", "protobuf", "proto-path", "descriptor-set", "message", "field", "encoding", "port-field") > 0 {
			d, err := flags.read(c)
			if err != nil {
				return err
			}
			trial.Decoder = d
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		return answerOf(r.api().PreviewDecoder(ctx, r.org, a[0], trial)).print(e, func(p client.DecoderPreview) error {
			_, err := fmt.Fprintln(e.out, printable(strings.TrimSpace(p.Decoded)))
			return err
		})
	})
}

func readDecoderSample(c *cobra.Command) ([]byte, error) {
	forms := []string{decoder.Hex, decoder.Base64, "text", "file"}
	if countGiven(c, forms...) != 1 {
		return nil, usage(c, "give the payload with one of --hex, --base64, --text and --file")
	}
	form := forms[slices.IndexFunc(forms, c.Flags().Changed)]
	value := c.Flag(form).Value.String()
	if form == "file" {
		return readBinaryFile(value, decoder.MaxPayload)
	}
	raw, err := decoder.ParseBytes(value, form)
	if err != nil {
		return nil, usage(c, "--%s: %s", form, errs.Message(err))
	}
	return raw, nil
}

func typeDecoderDelete(e *env) *cobra.Command {
	return deleteCommandSaying(e, "delete TYPE", "Stop decoding a type's payloads", op.DeleteDecoder,
		"the decoder of device type", "The payloads of device type %s are no longer decoded.")
}
