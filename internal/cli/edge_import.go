package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/registermap"
)

// edgeImport returns the command that turns a register map into a configuration. It needs no server.
func edgeImport(e *env) *cobra.Command {
	var o registermap.Options
	c := newCommand("import FILE ADDRESS", "Print a configuration for a Modbus register map in CSV", args(2, 2))
	c.Example = "  keepmq edge import meter.csv modbus://192.168.1.10 --numbering 40001 > pump-7.yaml"
	f := c.Flags()
	f.StringVar(&o.Name, "name", "meter", "name of the source")
	f.StringVar(&o.Unit, "unit", "1", "Modbus unit or slave ID")
	f.StringVar(&o.Numbering, "numbering", "", "what the file calls the first holding register: 0, 1 or 40001 (needed unless the file shows it)")
	f.StringVar(&o.Table, "table", "", "for rows that name none: holding, input, coil or discrete (default: holding)")
	f.StringVar(&o.Order, "order", "", "byte order: ABCD, CDAB, BADC or DCBA (default: ABCD)")
	f.StringVar(&o.Scale, "scale", "", "multiply or divide by the file's factors, or power if they are powers of ten (default: divide by a gain or divisor, else multiply)")
	return withRun(c, func(_ context.Context, a []string) error {
		f, err := textfile.Open(a[0])
		if err != nil {
			return err
		}
		defer f.Close()
		file, err := io.ReadAll(io.LimitReader(f, registermap.MaxSize+1))
		if err != nil {
			return err
		}
		o.Address = a[1]
		result, err := registermap.Import(file, o)
		if err != nil {
			return err
		}
		if e.json {
			return json.NewEncoder(c.OutOrStdout()).Encode(result)
		}
		for _, note := range result.Notes {
			e.note("%s", printable(note))
		}
		e.note("%s", result.Summary())
		_, err = fmt.Fprint(c.OutOrStdout(), result.Text)
		return err
	})
}
