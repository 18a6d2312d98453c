package registermap

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// An address is the content of a cell such as 40001, 0x0010, 5003~5004 or 40001.3.
type address struct {
	number int
	digits int // with which a decimal number was written; 0 for a hexadecimal one
	size   int // of a range; 0 if it is none
	bit    string
}

var (
	addressRange = regexp.MustCompile(`^(.+?) *(?:-|–|~|\.\.+|…) *(.+)$`)
	thousands    = regexp.MustCompile(`^[1-9]\d{0,2}[,.' \x{a0}]\d{3}$`)
	addressBit   = regexp.MustCompile(`^(\d+)[.:](\d{1,2})$`)
	hexAddress   = regexp.MustCompile(`^(?i:0x([0-9a-f]{1,4})|([0-9a-f]{1,4})h)$`)
	simpleWord   = regexp.MustCompile(`^[A-Za-z0-9_][\w.-]*$`)
)

// parseAddress reads an address. hex says that the column's title calls them hexadecimal.
func parseAddress(cell string, hex bool) (address, error) {
	parts := addressRange.FindStringSubmatch(cell)
	if parts == nil {
		return parseOneAddress(cell, hex)
	}
	first, err := parseOneAddress(parts[1], hex)
	if err != nil {
		return first, err
	}
	last, err := parseOneAddress(parts[2], hex)
	if err != nil || last.number < first.number {
		return first, fmt.Errorf("%.20q is not a range of addresses", cell)
	}
	first.size = last.number - first.number + 1
	return first, nil
}

func parseOneAddress(cell string, hex bool) (a address, err error) {
	digits, base := cell, 10
	if parts := hexAddress.FindStringSubmatch(cell); parts != nil {
		digits, base = parts[1]+parts[2], 16
	} else if hex {
		digits, base = strings.ReplaceAll(cell, " ", ""), 16
	} else if thousands.MatchString(cell) {
		digits = strings.NewReplacer(",", "", ".", "", "'", "", " ", "", "\u00a0", "").Replace(cell)
	} else if parts := addressBit.FindStringSubmatch(cell); parts != nil {
		digits, a.bit = parts[1], parts[2]
	}
	number, err := strconv.ParseUint(digits, base, 20)
	if err != nil {
		return a, fmt.Errorf("%.20q is not an address", cell)
	}
	a.number = int(number)
	if base == 10 {
		a.digits = len(digits)
	}
	return a, nil
}

// modicon splits a number such as 40001 or 400001 into its table and its address.
func (a address) modicon() (table plan.Table, register int, ok bool) {
	if a.digits == 0 || a.digits > 6 {
		return 0, 0, false
	}
	step := 10_000
	if a.digits == 6 {
		step = 100_000
	}
	table = map[int]plan.Table{0: plan.Coil, 1: plan.Discrete, 3: plan.Input, 4: plan.Holding}[a.number/step]
	register = a.number%step - 1
	return table, register, table != 0 && register >= 0
}

// parseTable reads the name of a table, or the function codes that read and write it.
func parseTable(cell string) (plan.Table, error) {
	codes := strings.FieldsFunc(cell, func(c rune) bool { return strings.ContainsRune(",;/ ", c) })
	for _, key := range append([]string{cell}, codes...) {
		key = strings.TrimSuffix(textfile.TitleKey(key), "s")
		switch strings.TrimPrefix(strings.TrimPrefix(key, "fc"), "0x0") {
		case "holding", "holdingregister", "hr", "h", "4x", "3", "03", "03h":
			return plan.Holding, nil
		case "input", "inputregister", "ir", "i", "3x", "4", "04", "04h":
			return plan.Input, nil
		case "coil", "co", "0x", "1", "01", "01h":
			return plan.Coil, nil
		case "discrete", "discreteinput", "di", "1x", "2", "02", "02h":
			return plan.Discrete, nil
		}
	}
	return 0, fmt.Errorf("%.20q names no table that can be read; write holding, input, coil or discrete", cell)
}

// scaleFactorType is the type of SunSpec's scale factors.
const scaleFactorType = "sunssf"

// typeNames has the spellings of each type, as textfile.TitleKey reduces them. A type without a
// size takes it from the row.
var typeNames = map[string]string{
	"uint16":  "uint16 u16 word uword ushort unsigned16 unsignedshort int16u 16bitunsigned unsigned16bit enum16 bitfield16 bitmap16 acc16 bitmap enum",
	"int16":   "int16 i16 s16 sint16 sword short signed16 signedshort int16s 16bitsigned signed16bit",
	"uint32":  "uint32 u32 dword udword udint ulong unsigned32 unsignedlong int32u 32bitunsigned unsigned32bit enum32 bitfield32 bitmap32 acc32",
	"int32":   "int32 i32 s32 sint32 sdword dint long signed32 signedlong int32s 32bitsigned signed32bit",
	"uint64":  "uint64 u64 qword uqword ulint unsigned64 int64u 64bitunsigned acc64",
	"int64":   "int64 i64 s64 sint64 sqword lint signed64 int64s 64bitsigned",
	"float32": "float32 f32 fp32 real real32 single 32bitfloat",
	"float64": "float64 f64 fp64 lreal real64 double 64bitfloat",
	"bool":    "bool boolean bit",
	"string":  "string str ascii char text utf8",
	"uint":    "uint unsigned unsignedint unsignedinteger",
	"int":     "int integer signed signedint signedinteger",
	"float":   "float ieee754 floatingpoint",

	scaleFactorType: scaleFactorType,
}

// parseType returns the type of a point. size is in registers, or 0 if it is not known.
func parseType(cell string, size int) (string, error) {
	if cell == "" && size > 1 {
		return "", fmt.Errorf("it has %d registers and no type; add one, such as uint32 or float32", size)
	}
	key := cmp.Or(textfile.TitleKey(cell), "uint16")
	if strings.HasPrefix(key, "str") || strings.HasPrefix(key, "char") || strings.HasPrefix(key, "ascii") {
		key = strings.TrimRight(key, "0123456789") // vendors count bytes or registers there
	}
	for typ, names := range typeNames {
		if !strings.Contains(" "+names+" ", " "+key+" ") {
			continue
		}
		switch typ {
		case "int", "uint":
			return fmt.Sprint(typ, 16*max(size, 1)), nil
		case "float":
			return fmt.Sprint(typ, 16*max(size, 2)), nil
		}
		return typ, nil
	}
	return "", fmt.Errorf("the type %.20q is not known; write one such as uint16, int32 or float32", cell)
}

var (
	// decimalNumber also finds x0.1 and 1/10.
	decimalNumber = regexp.MustCompile(`^([x×*] *|1?/ *)?([-+]?\d{0,15}[.,]?\d{1,15}(?:[eE][-+]?\d{1,2})?)$`)
	// scaledUnit finds 0.1 V and 10W, but not 1/min.
	scaledUnit = regexp.MustCompile(`^[x×*]? *(\d{1,9}(?:[.,]\d{1,9})?) *([^\d/.,].*)?$`)

	errNoNumber = errors.New("is not a number")
)

// parseNumber reads a factor or an offset, with a decimal point or comma. explicit reports
// that the cell itself says whether to multiply or to divide.
func (s *sheet) parseNumber(cell string) (number *big.Rat, explicit bool, err error) {
	parts := decimalNumber.FindStringSubmatch(strings.ReplaceAll(cell, "−", "-"))
	if parts == nil {
		return nil, false, fmt.Errorf("%.20q %w", cell, errNoNumber)
	}
	digits := parts[2]
	mayBeDecimalComma := s.separator != ','
	if thousands.MatchString(digits) && (strings.Contains(digits, ",") || mayBeDecimalComma) {
		return nil, false, fmt.Errorf("%q can be read in two ways; write it without a thousands separator, or with another decimal place", cell)
	}
	number, _ = new(big.Rat).SetString(strings.Replace(digits, ",", ".", 1))
	if strings.Contains(parts[1], "/") && number.Sign() != 0 {
		number.Inv(number)
	}
	return number, parts[1] != "", nil
}

// formatNumber returns a number for YAML.
func formatNumber(number *big.Rat) string {
	nearest, _ := number.Float64()
	return plan.Format(nearest)
}

var stateName = regexp.MustCompile(`^(-?\d+|0[xX][0-9a-fA-F]+) *[=:] *(\S.*)$`)

// parseStates turns "0=Off; 1=On" into YAML.
func parseStates(cell string) (string, error) {
	var pairs []string
	for _, state := range strings.FieldsFunc(cell, func(c rune) bool { return c == ';' || c == ',' }) {
		parts := stateName.FindStringSubmatch(strings.TrimSpace(state))
		if parts == nil {
			return "", errors.New("states must be written as in 0=Off; 1=On")
		}
		pairs = append(pairs, parts[1]+": "+plain(parts[2]))
	}
	return "{" + strings.Join(pairs, ", ") + "}", nil
}

var (
	notInName = regexp.MustCompile(`[^A-Za-z0-9_]+`)
	umlauts   = strings.NewReplacer("ä", "ae", "ö", "oe", "ü", "ue", "Ä", "Ae", "Ö", "Oe", "Ü", "Ue", "ß", "ss")
	accent    = regexp.MustCompile(`\p{Mn}`)
)

// pointName converts a label to a point name, or returns "" if the label has no Latin letters.
func pointName(label string) string {
	name := umlauts.Replace(norm.NFC.String(label))
	name = accent.ReplaceAllString(norm.NFKD.String(name), "")
	name = strings.Trim(notInName.ReplaceAllString(name, "_"), "_")
	if strings.Trim(name, "0123456789_") == "" {
		return ""
	}
	return strings.TrimRight(name[:min(len(name), 50)], "_")
}
