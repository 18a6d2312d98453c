package registermap

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// The values of Options.Numbering.
const (
	fromZero = "0"
	fromOne  = "1"
	modicon  = "40001"
)

// The values of Options.Scale.
const (
	multiply = "multiply"
	divide   = "divide"
	power    = "power" // of ten
)

var (
	aboutScaling = regexp.MustCompile(`(?i)scal|skal|fa[ck]t(o|eu)r|gain|multipl|divis|coeff|resolution|auflösung|decimal|exponent`)
	// bareHex finds 001A, but not a word such as FACE.
	bareHex = regexp.MustCompile(`^\d[0-9A-Fa-f]{0,2}[A-Fa-f]\d{0,2}$`)
	// factorInText finds "(x10)", "[0.1V]" and "A/100".
	factorInText = regexp.MustCompile(`(?:\bx|[×*/]) ?10+\b|\b0[.,]0*1(?:\D|$)`)
)

// A converter turns the rows of a sheet into points.
type converter struct {
	sheet     *sheet
	hex       bool // the column of the addresses is hexadecimal
	numbering string
	table     plan.Table // for rows that name none; 0 if the user named none either
	scaling   string
	notes     []string
	names     map[string]bool  // of the points so far
	byName    map[string][]row // in lower case
}

func newConverter(s *sheet, o Options) (*converter, error) {
	c := &converter{sheet: s, hex: strings.Contains(s.titles[addressField], "hex"), numbering: o.Numbering, names: map[string]bool{}}
	c.byName = map[string][]row{}
	for _, r := range s.rows {
		name := strings.ToLower(r.cells[nameField])
		c.byName[name] = append(c.byName[name], r)
	}
	for _, name := range plan.ReservedPoints {
		c.names[name] = true
	}
	if o.Table != "" {
		table, err := parseTable(o.Table)
		if err != nil {
			return nil, errs.E(errs.Invalid, "table must be holding, input, coil or discrete")
		}
		c.table = table
	}
	if s.titles[offsetField] == "offset" && s.offsetsMayBeAddresses() {
		return nil, errs.E(errs.Invalid, `the column "Offset" can be part of the address or of the value; remove it, or call it "Value offset" if it is added to the value`)
	}
	if i := slices.IndexFunc(s.ignored, aboutScaling.MatchString); i >= 0 {
		return nil, errs.E(errs.Invalid, `the column %.40q may change the values, and is not understood; call it "Scale" if it holds factors, or remove it`, s.ignored[i])
	}
	if !c.hex && slices.ContainsFunc(s.rows, func(r row) bool { return bareHex.MatchString(r.cells[addressField]) }) {
		c.hex = true
		c.note("All addresses were taken as hexadecimal, because some have letters.")
	}
	if err := c.chooseNumbering(); err != nil {
		return nil, err
	}
	if err := c.chooseScaling(o.Scale); err != nil {
		return nil, err
	}
	if len(s.ignored) > 0 {
		c.note("Columns that were not used: %s.", strings.Join(s.ignored, ", "))
	}
	return c, nil
}

// offsetsMayBeAddresses reports whether the offsets are whole numbers from 0 on, and not all 0.
func (s *sheet) offsetsMayBeAddresses() bool {
	var offsets []int
	for _, r := range s.rows {
		offset, err := strconv.Atoi(cmp.Or(r.cells[offsetField], "0"))
		if err != nil || offset < 0 {
			return false
		}
		offsets = append(offsets, offset)
	}
	return slices.Max(append(offsets, 0)) > 0
}

func (c *converter) note(format string, a ...any) {
	if text := comment(fmt.Sprintf(format, a...)); !slices.Contains(c.notes, text) {
		c.notes = append(c.notes, text)
	}
}

// chooseNumbering needs the option unless the addresses show that they count from 0.
// 30775 is input register 774 in some manuals, and address 30775 in others.
func (c *converter) chooseNumbering() error {
	switch c.numbering {
	case fromZero, fromOne, modicon:
		return nil
	case "":
	default:
		return errs.E(errs.Invalid, "numbering must be 0, 1 or 40001: what the file calls the first holding register")
	}
	var all []address
	for _, r := range c.sheet.rows {
		if a, err := parseAddress(r.cells[addressField], c.hex); err == nil {
			all = append(all, a)
		}
	}
	title := c.sheet.titles[addressField]
	showsZero := slices.ContainsFunc(all, func(a address) bool { return a.number == 0 || a.digits == 0 })
	if len(all) == 0 || showsZero || title == "pduaddress" || title == "protocoladdress" {
		c.numbering = fromZero
		c.note("Addresses were taken as they are sent, counted from 0.")
		return nil
	}
	first := all[0]
	choices := fmt.Sprintf("With 0, the agent reads address %d; with 1, address %d", first.number, first.number-1)
	if table, register, ok := first.modicon(); ok && first.digits >= 5 {
		choices += fmt.Sprintf("; with 40001, as most manuals count, %v %d", table, register)
	}
	return errs.E(errs.Invalid, "choose a numbering, because the file does not show how it counts. Its first register is %d. %s", first.number, choices)
}

// chooseScaling needs the option if the factors may be powers of ten, as a 2 beside a -1 is,
// or if most of them would make values larger: registers hold tenths far more often than tens.
func (c *converter) chooseScaling(option string) error {
	switch option {
	case multiply, divide, power:
		c.scaling = option
		return nil
	case "":
	default:
		return errs.E(errs.Invalid, "scale must be multiply, divide or power")
	}
	title := c.sheet.titles[scaleField]
	c.scaling = multiply
	if title == "gain" || strings.HasPrefix(title, "divi") {
		c.scaling = divide
	}
	aboveOne := 0 // how many more factors are above 1 than below
	for _, r := range c.sheet.rows {
		factor, explicit, err := c.sheet.parseNumber(r.cells[scaleField])
		if err != nil || explicit || r.extra {
			continue
		}
		if factor.IsInt() && factor.Sign() <= 0 {
			return errs.E(errs.Invalid, "line %d has the factor %s; set scale to power if the factors are powers of ten, or else to multiply or divide", r.line, formatNumber(factor))
		}
		aboveOne += factor.Cmp(big.NewRat(1, 1))
	}
	saysSo := title == "multiplier" || title == "resolution" || strings.HasPrefix(title, "divi")
	enlarges := c.scaling == multiply && aboveOne > 0 || c.scaling == divide && aboveOne < 0
	if enlarges && !saysSo {
		return errs.E(errs.Invalid, "the file does not show what its factors do; set scale to divide if 2301 with the factor 10 means 230.1, or else to multiply")
	}
	return nil
}

// locate returns the Modbus table and the wire address of a row.
func (c *converter) locate(r row) (table plan.Table, a address, err error) {
	a, err = parseAddress(r.cells[addressField], c.hex)
	if err != nil {
		return 0, a, err
	}
	if cell := r.cells[tableField]; cell != "" {
		table, err = parseTable(cell)
		if err != nil {
			return 0, a, err
		}
	}
	switch c.numbering {
	case modicon:
		numbered, register, ok := a.modicon()
		if !ok || table != 0 && table != numbered {
			return 0, a, errors.New("its address is not numbered like 40001, or names another table than its row")
		}
		table, a.number = numbered, register
	case fromOne:
		a.number--
	}
	if table == 0 && c.table == 0 {
		c.note("Rows that name no table were taken as holding registers.")
	}
	return cmp.Or(table, c.table, plan.Holding), a, nil
}

// sizeOf returns how many registers a row says it has, or 0.
func (c *converter) sizeOf(r row, a address) int {
	size, _ := strconv.Atoi(r.cells[sizeField])
	if strings.Contains(c.sheet.titles[sizeField], "bytes") {
		size = (size + 1) / 2
	}
	return cmp.Or(max(size, 0), a.size)
}

var errDamagedAddress = errors.New("its address has a fraction, but it is no bit of a register; check whether the spreadsheet has changed it")

// point returns the keys of a row's point in YAML, or "" for a scale factor, which is read with its values.
func (c *converter) point(r row) (string, error) {
	switch access := textfile.TitleKey(r.cells[accessField]); {
	case r.extra:
		return "", fmt.Errorf("it has more cells than the header; put quotes around a cell that contains %q", c.sheet.separator)
	case access == "w" || access == "wo" || access == "write" || access == "writeonly":
		return "", errors.New("it can only be written")
	case strings.HasPrefix(textfile.TitleKey(r.label()), "reserved"):
		return "", errors.New("it is reserved")
	}
	table, a, err := c.locate(r)
	if err != nil {
		return "", err
	}
	keys := []string{fmt.Sprintf("%v: %d", table, a.number)}
	if table.Bits() && a.bit != "" {
		return "", errDamagedAddress
	}
	if !table.Bits() {
		typ, more, err := c.typeKeys(r, a)
		if err != nil || typ == scaleFactorType {
			return "", err
		}
		keys = append(keys, more...)
	}
	more, err := c.valueKeys(r, table)
	if err != nil {
		return "", err
	}
	name := "name: " + plain(c.name(r, table, a.number))
	return strings.Join(slices.Concat([]string{name}, keys, more), ", "), nil
}

// name returns a name that no point has yet.
func (c *converter) name(r row, table plan.Table, register int) string {
	name := cmp.Or(pointName(r.cells[nameField]), pointName(r.cells[descriptionField]), fmt.Sprint(table, "_", register))
	unique := name
	if c.names[unique] {
		unique = fmt.Sprint(name, "_", register)
	}
	if c.names[unique] {
		unique = fmt.Sprint(name, "_line", r.line)
	}
	c.names[unique] = true
	return unique
}

// typeKeys returns the type of a row of registers, and the keys that say how to decode them.
func (c *converter) typeKeys(r row, a address) (typ string, keys []string, err error) {
	size := c.sizeOf(r, a)
	typ, err = parseType(r.cells[typeField], size)
	if err != nil {
		return "", nil, err
	}
	bit := r.cells[bitField]
	switch {
	case typ == "bool" || r.cells[typeField] == "" && a.bit != "0":
		bit = cmp.Or(bit, a.bit)
	case a.bit != "" && a.bit != "0": // a spreadsheet may write a whole number as 40001.0
		return "", nil, errDamagedAddress
	}
	width := (&plan.Point{Type: typ}).Width()
	switch {
	case typ == "string" && size == 0:
		return "", nil, errors.New(`a text needs its number of registers, in a column "Registers"`)
	case typ == "string":
		keys = append(keys, "type: string", fmt.Sprint("length: ", size))
	case size != 0 && size != width:
		return "", nil, fmt.Errorf(`its size is %d registers, and %s has %d; if the sizes are bytes, call their column "Bytes"`, size, typ, width)
	case typ != "uint16" && (typ != "bool" || bit == ""):
		keys = append(keys, "type: "+typ)
	}
	if first, last, isRange := strings.Cut(bit, "-"); isRange {
		low, _ := strconv.Atoi(strings.TrimSpace(first))
		high, _ := strconv.Atoi(strings.TrimSpace(last))
		keys = append(keys, fmt.Sprintf("bit: %s, bits: %d", plain(strings.TrimSpace(first)), cmp.Or(high-low+1, -1)))
	} else if bit != "" {
		keys = append(keys, "bit: "+plain(bit))
	}
	if order := r.cells[orderField]; order != "" {
		keys = append(keys, "order: "+plain(order))
	}
	return typ, keys, nil
}

// valueKeys returns the keys that say what a row's raw value means.
func (c *converter) valueKeys(r row, table plan.Table) (keys []string, err error) {
	unit, unitScale := r.cells[unitField], ""
	if parts := scaledUnit.FindStringSubmatch(unit); parts != nil {
		unitScale, unit = parts[1], parts[2]
	}
	scale, err := c.scaleKey(r.cells[scaleField], cmp.Or(c.decimalsFactor(r), unitScale), table)
	if err != nil {
		return nil, err
	}
	if scale == "" && r.cells[scaleField] == "" && factorInText.MatchString(r.label()+" "+unit) {
		return nil, errors.New(`its name or unit seems to hold a factor; put that into a column "Scale", or 1 if there is none`)
	}
	if scale != "" {
		keys = append(keys, scale)
	}
	if cell := r.cells[offsetField]; cell != "" {
		offset, _, err := c.sheet.parseNumber(cell)
		if err != nil {
			return nil, fmt.Errorf("the offset %w", err)
		}
		if offset.Sign() != 0 {
			keys = append(keys, "offset: "+formatNumber(offset))
		}
	}
	if cell := r.cells[statesField]; cell != "" {
		states, err := parseStates(cell)
		if err != nil {
			return nil, err
		}
		keys = append(keys, "states: "+states)
	}
	if unit != "" {
		keys = append(keys, "unit: "+plain(unit))
	}
	return keys, nil
}

// decimalsFactor returns the factor for a row's decimal places, which SMA calls FIX2 or TEMP, or "".
func (c *converter) decimalsFactor(r row) string {
	cell := strings.ToUpper(r.cells[decimalsField])
	places, isFix := strings.CutPrefix(cell, "FIX")
	switch {
	case cell == "TEMP":
		return "0.1"
	case cell == "" || !isFix && strings.Contains(c.sheet.titles[decimalsField], "format"):
		return ""
	}
	return "1e-" + places
}

// scaleKey returns the key for a row's factor. Its unit or its decimal places may give one too, as in 0.1 V.
func (c *converter) scaleKey(cell, implied string, table plan.Table) (string, error) {
	one := big.NewRat(1, 1)
	factor, err := c.factorOf(cell)
	if errors.Is(err, errNoNumber) {
		return c.scaleFactorKey(cell, table)
	}
	if err != nil {
		return "", fmt.Errorf("the factor %w", err)
	}
	unitFactor, _, err := c.sheet.parseNumber(cmp.Or(implied, "1"))
	switch {
	case err != nil:
		return "", errors.New("its decimal places, or the factor in its unit, cannot be read")
	case factor.Cmp(one) == 0:
		factor = unitFactor
	case unitFactor.Cmp(one) != 0 && unitFactor.Cmp(factor) != 0:
		return "", errors.New("its unit or its decimal places give another factor than its scale; remove one")
	}
	if factor.Cmp(one) == 0 {
		return "", nil
	}
	return "scale: " + formatNumber(factor), nil
}

// factorOf returns the factor by which a raw value is multiplied.
func (c *converter) factorOf(cell string) (*big.Rat, error) {
	one := big.NewRat(1, 1)
	if cell == "" {
		return one, nil
	}
	factor, explicit, err := c.sheet.parseNumber(cell)
	switch {
	case err != nil || explicit:
		return factor, err
	case c.scaling == power:
		exponent, err := strconv.ParseInt(formatNumber(factor), 10, 6)
		if err != nil {
			return nil, fmt.Errorf("%.20q is not a power of ten such as -2", cell)
		}
		factor.SetString(fmt.Sprint("1e", exponent))
		return factor, nil
	case factor.Sign() == 0 || factor.Cmp(one) == 0: // tables write 0 for none
		return one, nil
	case c.scaling == divide:
		c.note("Raw values are divided by the file's factors; import with scale multiply if its manual says so.")
		return factor.Inv(factor), nil
	}
	c.note("Raw values are multiplied by the file's factors; import with scale divide if its manual says so.")
	return factor, nil
}

// scaleFactorKey returns the key for a factor that names another row, as SunSpec's do.
func (c *converter) scaleFactorKey(name string, table plan.Table) (string, error) {
	rows := c.byName[strings.ToLower(name)]
	if len(rows) != 1 {
		return "", fmt.Errorf("the factor %.20q is neither a number nor the name of exactly one row", name)
	}
	other, a, err := c.locate(rows[0])
	if err != nil || other != table {
		return "", fmt.Errorf("the row of its factor %.20q has no address in the same table", name)
	}
	return fmt.Sprint("scale_factor: ", a.number), nil
}
